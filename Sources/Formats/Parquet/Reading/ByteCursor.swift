/// A bounds-checked cursor over a page or a footer. Unlike `ByteReader`, it is little-endian and `Sendable`.
struct ByteCursor: Sendable {
    let bytes: [UInt8]
    private(set) var position: Int
    private var end: Int

    init(_ bytes: [UInt8], at position: Int = 0) {
        (self.bytes, self.position, end) = (bytes, position, bytes.count)
    }

    var remaining: Int { end - position }

    /// Advances by `count` bytes, and returns their range in `bytes`.
    @discardableResult
    mutating func skip(_ count: Int) throws(ParquetError) -> Range<Int> {
        guard count >= 0, count <= remaining else { throw .truncated }
        position += count
        return position - count..<position
    }

    /// Advances by `count` bytes, and returns a cursor over them.
    mutating func split(_ count: Int) throws(ParquetError) -> ByteCursor {
        var part = self
        part.end = try skip(count).upperBound
        return part
    }

    mutating func byte() throws(ParquetError) -> UInt8 { bytes[try skip(1).lowerBound] }

    /// Reads an unsigned integer of at most 4 bytes.
    mutating func unsigned(size: Int) throws(ParquetError) -> Int {
        var value = 0
        for index in 0..<size { value |= Int(try byte()) << (8 * index) }
        return value
    }

    mutating func varint() throws(ParquetError) -> UInt64 {
        var value: UInt64 = 0
        for group in 0..<10 {
            let byte = try byte()
            value |= UInt64(byte & 0x7F) << (7 * group)
            if byte < 0x80 { return value }
        }
        throw .corrupt("a varint is too long")
    }

    /// Reads a varint that is a count or a length.
    mutating func count() throws(ParquetError) -> Int {
        let value = try varint()
        guard value <= UInt32.max else { throw .corrupt("a count is too large") }
        return Int(value)
    }

    mutating func zigzag() throws(ParquetError) -> Int64 {
        let value = try varint()
        return Int64(value >> 1) ^ -Int64(value & 1)
    }

    /// Returns the bit-packed value that starts `offset` bits after the cursor, without advancing.
    func bits(at offset: Int, width: Int) throws(ParquetError) -> UInt64 {
        guard offset + width <= 8 * remaining else { throw .truncated }
        var (value, done): (UInt64, Int) = (0, 0)
        while done < width {
            let bit = offset + done
            value |= UInt64(bytes[position + bit >> 3] >> (bit & 7)) << done
            done += 8 - bit & 7
        }
        return value & ~(UInt64.max << width)
    }
}

extension ParquetError {
    static let truncated = corrupt("a page or the footer ends too early")

    static func corrupt(_ reason: String) -> Self {
        Self("The Parquet file is corrupt: \(reason).")
    }

    static func unsupported(_ feature: String) -> Self {
        Self("The Parquet file has \(feature), which is not supported.")
    }
}
