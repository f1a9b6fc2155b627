public import Compression

/// An error in the encoding of a record batch.
public enum RecordBatchError: Error, Hashable, Sendable {
    /// The header is incomplete, or there are fewer bytes than the batch length specifies.
    case truncated(needed: Int, available: Int)
    /// The batch length is smaller than the header.
    case tooSmall(size: Int)
    /// The magic byte is not 2. Message formats 0 and 1 are neither written nor read.
    case unsupportedMagic(Int8)
    /// The compression codec id is unassigned.
    case unknownCodec(UInt8)
    /// The CRC in the header does not match the data.
    case crcMismatch(stored: UInt32, computed: UInt32)
    /// The base offset or the last offset delta is negative, or the last offset overflows.
    case invalidOffsets(base: Int64, lastDelta: Int32)
    /// The record count is negative or does not match the records.
    case invalidRecordCount(Int32)
    /// The record at the zero-based `index` is malformed.
    case malformedRecord(index: Int, RecordFormatError)
    /// Bytes left over after the last record.
    case trailingBytes(Int)
    /// The records could not be decompressed.
    case compression(CompressionError)
    /// A control record lacks the key or the value that its type requires.
    case malformedControlRecord(index: Int)
}

extension RecordBatchError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .truncated(let needed, let available):
            "the batch is truncated: \(needed) bytes are needed and \(available) are left"
        case .tooSmall(let size): "a batch of \(size) bytes is smaller than its header"
        case .unsupportedMagic(let magic): "unsupported record format (magic \(magic))"
        case .unknownCodec(let codec): "unknown compression codec \(codec)"
        case .crcMismatch(let stored, let computed):
            "CRC mismatch: stored \(stored), computed \(computed)"
        case .invalidOffsets(let base, let delta):
            "invalid base offset \(base) or last offset delta \(delta)"
        case .invalidRecordCount(let count): "invalid record count \(count)"
        case .malformedRecord(let index, let fault): "record \(index) is malformed: \(fault)"
        case .trailingBytes(let count): "\(count) unexpected bytes after the last record"
        case .compression(let error): error.description
        case .malformedControlRecord(let index): "control record \(index) is malformed"
        }
    }
}

/// An error in the encoding of one record.
public enum RecordFormatError: Hashable, Sendable {
    /// The data ends in the middle of the record.
    case truncated
    /// The record's length field does not match the total size of its fields.
    case lengthMismatch
    /// A length or count is below its minimum, or a header has a null key.
    case invalidLength
    /// A varint longer than its type allows.
    case invalidVarint
    /// The record's offset is outside the batch's range or out of order.
    case offsetOutOfOrder
    /// The record's timestamp overflows 64 bits.
    case timestampOverflow
}

extension RecordFormatError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .truncated: "it is truncated"
        case .lengthMismatch: "its length does not match its fields"
        case .invalidLength: "it contains an invalid length"
        case .invalidVarint: "a varint is too long"
        case .offsetOutOfOrder: "its offset is out of order"
        case .timestampOverflow: "its timestamp overflows"
        }
    }
}
