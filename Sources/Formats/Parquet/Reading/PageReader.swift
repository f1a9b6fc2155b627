internal import Compression

/// The decoders of one decompressed data page.
struct DataPage: Sendable {
    var repetitionLevels: HybridDecoder
    var definitionLevels: HybridDecoder
    /// The decoder of the values, or nil if the page has no value bytes or the caller needs only levels.
    var values: ValueDecoder?
    /// The number of entries whose levels have not been decoded yet.
    var entryCount: Int
    let memorySize: Int
}

/// The reader of the pages of one column chunk.
struct PageReader: Sendable {
    private static let headerBytesMax = 16 << 20
    /// The maximum number of entries in a page. A few bytes can declare billions of entries.
    private static let entriesMax = 1 << 26

    private let column: ProjectedColumn
    private let codec: ParquetCodec
    private let rangeBytes: Int
    /// The part of the chunk that has not been requested yet.
    private var unread: Range<Int>
    private var buffer = ByteCursor([])
    private var dictionary: DictionaryPage?
    /// The number of entries in the pages that have not been returned yet.
    private(set) var entryCount: Int

    /// - Parameter chunk: A cursor at the `ColumnChunk` struct.
    init(_ column: ProjectedColumn, chunk: ByteCursor, fileSize: Int, rangeBytes: Int)
        throws(ParquetError)
    {
        var cursor = chunk
        let chunk = try ThriftStruct(&cursor)
        guard try chunk.string(1) ?? "" == "", let metadata = try chunk.child(3) else {
            throw .unsupported("a column that is encrypted or in another file")
        }
        let code = try metadata.count(4)
        guard let codec = ParquetCodec(rawValue: code) else {
            throw .unsupported("the compression codec \(code)")
        }
        var start = try metadata.count(9)
        if let dictionaryStart = try metadata.integer(11), dictionaryStart > 0 {
            start = min(start, dictionaryStart)
        }
        unread = start..<start + (try metadata.count(7))
        entryCount = try metadata.count(5)
        (self.column, self.codec, self.rangeBytes) = (column, codec, rangeBytes)
        guard unread.upperBound <= fileSize else {
            throw .corrupt("a column chunk is outside the file")
        }
    }

    var memorySize: Int { buffer.bytes.count + (dictionary?.memorySize ?? 0) }

    /// Returns the next data page. Throws if the page would need more than `bytesMax` bytes.
    mutating func next(from file: ParquetFile, bytesMax: Int) throws -> DataPage {
        while true {
            let header = try readHeader(from: file)
            let (size, storedSize) = (try header.count(2), try header.count(3))
            guard max(size, storedSize) <= bytesMax - memorySize else {
                throw ParquetError.pagesTooLarge
            }
            try fill(storedSize, from: file)
            let stored = try buffer.split(storedSize)
            // The buffer of a large page is freed together with the compressed page.
            if storedSize > rangeBytes { buffer = ByteCursor(Array(Self.rest(of: buffer))) }
            if let checksum = try header.integer(4),
                UInt32(truncatingIfNeeded: checksum)
                    != RawCompression.crc32(of: Self.rest(of: stored))
            {
                throw ParquetError.corrupt("a page has the wrong checksum")
            }
            switch try header.count(1) {
            case 0, 3: return try dataPage(header, stored: stored, size: size)
            case 2: try readDictionary(header, stored: stored, size: size)
            default: throw ParquetError.unsupported("a page of an unknown type")
            }
        }
    }

    private static func rest(of cursor: ByteCursor) -> ArraySlice<UInt8> {
        cursor.bytes[cursor.position..<cursor.position + cursor.remaining]
    }

    /// Buffers `count` bytes, or the rest of the chunk if that is shorter.
    private mutating func fill(_ count: Int, from file: ParquetFile) throws {
        guard buffer.remaining < count, !unread.isEmpty else { return }
        let range = unread.prefix(max(count - buffer.remaining, rangeBytes))
        let bytes = try file.read(range)
        buffer = ByteCursor(Array(Self.rest(of: buffer)) + bytes)
        unread = range.upperBound..<unread.upperBound
    }

    /// Reads a `PageHeader`, whose length is known only after it has been decoded.
    private mutating func readHeader(from file: ParquetFile) throws -> ThriftStruct {
        while true {
            var cursor = buffer
            do throws(ParquetError) {
                let header = try ThriftStruct(&cursor)
                buffer = cursor
                return header
            } catch {
                guard error == .truncated, !unread.isEmpty, buffer.remaining < Self.headerBytesMax
                else { throw error }
            }
            try fill(2 * buffer.remaining + 1, from: file)
        }
    }

    private mutating func readDictionary(_ header: ThriftStruct, stored: ByteCursor, size: Int)
        throws(ParquetError)
    {
        guard let type = column.type else { return }
        guard dictionary == nil, type.physical != .boolean, let fields = try header.child(7),
            [0, 2].contains(try fields.count(2))
        else { throw .corrupt("a dictionary page is invalid") }
        dictionary = try DictionaryPage(
            codec.decompress(Self.rest(of: stored), size: size), count: fields.count(1),
            valueSize: type.valueSize)
    }

    private mutating func dataPage(_ header: ThriftStruct, stored: ByteCursor, size: Int)
        throws(ParquetError) -> DataPage
    {
        let isVersion2 = try header.count(1) == 3
        guard let fields = try header.child(isVersion2 ? 8 : 5) else {
            throw .corrupt("a page header is incomplete")
        }
        let count = try fields.count(1)
        guard count <= min(entryCount, Self.entriesMax) else {
            throw .corrupt("a page has too many values")
        }
        entryCount -= count
        var body =
            isVersion2
            ? stored : ByteCursor(try codec.decompress(Self.rest(of: stored), size: size))
        func levels(maximum: UInt8, lengthID: Int, encodingID: Int) throws(ParquetError)
            -> HybridDecoder
        {
            var length = isVersion2 ? try fields.count(lengthID) : 0
            if !isVersion2, maximum > 0 {
                guard try fields.count(encodingID) == 3 else {
                    throw .unsupported("bit-packed levels")
                }
                length = try body.unsigned(size: 4)
            }
            // The copy lets a page of version 2 free its compressed values.
            let encoded = ByteCursor(Array(Self.rest(of: try body.split(length))))
            return try HybridDecoder(encoded, bitWidth: HybridEncoding.bitWidth(for: Int(maximum)))
        }
        var page = DataPage(
            repetitionLevels: try levels(
                maximum: column.position.repetitionLevel, lengthID: 6, encodingID: 4),
            definitionLevels: try levels(
                maximum: column.position.definitionLevel, lengthID: 5, encodingID: 3),
            entryCount: count, memorySize: size + MemoryLayout<DataPage>.stride)
        guard let type = column.type, body.remaining > 0 else { return page }
        if isVersion2 {
            let valuesSize = size - (stored.remaining - body.remaining)
            guard valuesSize >= 0 else { throw .corrupt("a page has the wrong size") }
            let codec = fields.bool(7) == false ? .uncompressed : codec
            body = ByteCursor(try codec.decompress(Self.rest(of: body), size: valuesSize))
        }
        guard body.remaining > 0 else { return page }
        page.values = try ValueDecoder(
            body, code: fields.count(isVersion2 ? 4 : 2), type: type, dictionary: dictionary)
        return page
    }
}

extension ParquetError {
    static let pagesTooLarge = unsupported(
        "pages that need more than \(ParquetRowReader.memoryMax) bytes at once")
}
