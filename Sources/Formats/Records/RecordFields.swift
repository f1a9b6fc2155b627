internal import Bytes

/// The scalar fields of one record and the positions of its key, value and headers, parsed without allocating.
struct RecordFields {
    var attributes: Int8 = 0
    var timestampDelta: Int64 = 0
    var offsetDelta: Int32 = 0
    /// The length of the record's key in bytes, or -1 for a null key.
    var keyLength = -1
    var keyStart = 0
    /// The length of the record's value in bytes, or -1 for a null value.
    var valueLength = -1
    var valueStart = 0
    var headerCount = 0
    var headersStart = 0
    /// The size of the record in bytes, including its length field.
    var sizeInBytes = 0

    /// The minimum size of a record after its length field: attributes, two deltas, two lengths and the header count.
    static let bodyMin = 6

    /// Parses the record at the reader's position and advances the reader past it.
    ///
    /// Validates every length, and checks that the fields add up to the record's length.
    @inline(__always)
    init(_ reader: inout ByteReader) throws(DecodeError) {
        let start = reader.position
        let length = Int(try reader.varint())
        guard length >= Self.bodyMin else { throw .invalidLength(length) }
        guard length <= reader.remaining else {
            throw .truncated(needed: length, available: reader.remaining)
        }
        let end = reader.position + length
        attributes = try reader.int8()
        timestampDelta = try reader.varlong()
        offsetDelta = try reader.varint()
        keyLength = try Self.skipBytes(&reader, countMin: -1)
        keyStart = reader.position - max(keyLength, 0)
        valueLength = try Self.skipBytes(&reader, countMin: -1)
        valueStart = reader.position - max(valueLength, 0)
        headerCount = Int(try reader.varint())
        headersStart = reader.position
        guard headerCount >= 0 else { throw .invalidLength(headerCount) }
        var left = headerCount
        while left > 0 {
            _ = try Self.skipBytes(&reader, countMin: 0)
            _ = try Self.skipBytes(&reader, countMin: -1)
            left -= 1
        }
        guard reader.position == end else { throw .trailingBytes(end - reader.position) }
        sizeInBytes = end - start
    }

    /// Skips a length-prefixed field and returns its length.
    @inline(__always)
    static func skipBytes(
        _ reader: inout ByteReader, countMin: Int
    ) throws(DecodeError) -> Int {
        let count = Int(try reader.varint())
        guard count >= countMin else { throw .invalidLength(count) }
        try reader.skip(max(count, 0))
        return count
    }
}

extension RecordFormatError {
    /// Maps a decoding error to the corresponding record error.
    init(_ error: DecodeError) {
        switch error {
        case .truncated: self = .truncated
        case .invalidVarint: self = .invalidVarint
        case .trailingBytes: self = .lengthMismatch
        case .invalidLength, .invalidUTF8, .unexpectedNull, .invalidValue, .tooManyElements,
            .unsupportedVersion:
            self = .invalidLength
        }
    }
}
