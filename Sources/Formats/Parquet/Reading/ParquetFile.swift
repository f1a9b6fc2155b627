/// The footer of a Parquet file, and the source of the file's other bytes.
///
/// The reading methods throw `ParquetError`, or rethrow an error of the source.
package struct ParquetFile {
    /// A function that returns the bytes in a range of the file.
    package typealias Source = (Range<Int>) throws -> [UInt8]

    /// The usual size of a requested range. A file of at most this size needs one request.
    static let rangeBytes = 1 << 20
    static let footerBytesMax = 32 << 20

    package let rowCount: Int
    /// Whether any field has an ID in the file.
    package let hasFieldIDs: Bool
    let size: Int
    let root: StoredField
    /// Whether a projection finds fields by ID rather than by name.
    let matchesByID: Bool
    /// A cursor at each `RowGroup` struct.
    let rowGroups: [ByteCursor]
    private let source: Source
    private let tail: [UInt8]

    /// Reads the footer of a file of `size` bytes. A file without field IDs gets them from `nameMapping`.
    package init(size: Int, nameMapping: [ParquetNameMapping]? = nil, source: @escaping Source)
        throws
    {
        guard size >= 12 else { throw ParquetError.truncated }
        let tail = try Self.read(max(size - Self.rangeBytes, 0)..<size, from: source)
        guard tail.suffix(4).elementsEqual(ParquetWriter.magic) else {
            throw ParquetError("The file is not a Parquet file, or is truncated or encrypted.")
        }
        var cursor = ByteCursor(tail, at: tail.count - 8)
        let length = try cursor.unsigned(size: 4)
        guard length <= size - 12 else { throw ParquetError.truncated }
        guard length <= Self.footerBytesMax else {
            throw ParquetError.unsupported("a footer of more than \(Self.footerBytesMax) bytes")
        }
        if length + 8 <= tail.count {
            cursor = ByteCursor(tail, at: tail.count - 8 - length)
        } else {
            cursor = ByteCursor(try Self.read(size - 8 - length..<size - 8, from: source))
        }
        let footer = try ThriftStruct(&cursor)
        guard !footer.has(8) else { throw ParquetError.unsupported("encrypted columns") }
        var (elements, columnCount) = (try footer.elements(2)[...], 0)
        var root = try StoredField(&elements, parent: nil, columnCount: &columnCount)
        hasFieldIDs = root.hasIDs
        matchesByID = root.hasIDs || nameMapping != nil
        if let nameMapping, !root.hasIDs { root.assignIDs(nameMapping) }
        rowCount = try footer.count(3)
        rowGroups = try footer.elements(4)
        (self.size, self.root, self.source, self.tail) = (size, root, source, tail)
    }

    /// Returns the bytes in `range`, which must be within the file.
    func read(_ range: Range<Int>) throws -> [UInt8] {
        let start = range.lowerBound - (size - tail.count)
        if start >= 0 { return Array(tail[start..<start + range.count]) }
        return try Self.read(range, from: source)
    }

    private static func read(_ range: Range<Int>, from source: Source) throws -> [UInt8] {
        let bytes = try source(range)
        guard bytes.count == range.count else {
            throw ParquetError("The Parquet file is shorter than expected.")
        }
        return bytes
    }
}
