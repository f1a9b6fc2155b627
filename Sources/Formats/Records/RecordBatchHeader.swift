public import Bytes
public import Compression
public import Model

/// The decoded 61-byte header of a record batch in message format v2 (KIP-98).
///
/// Decoding validates everything that the derived values depend on: the batch is at least as large as its header, the
/// magic is 2, the codec is known, counts are not negative, and no offset overflows. It does not verify the CRC, which
/// requires the complete batch.
@frozen
public struct RecordBatchHeader: Hashable, Sendable {
    /// The size of the header in bytes.
    public static let size = 61
    /// The size of the base offset and length fields, which the batch length excludes.
    public static let lengthPrefix = 12
    /// The number of bytes needed to read the batch length and the magic.
    public static let probeSize = 17
    /// The size in bytes of the smallest message in format v0.
    @usableFromInline static let oldMessageSizeMin = 26

    /// The byte positions of the fields, relative to the start of the batch.
    public enum FieldOffset {
        public static let baseOffset = 0
        public static let batchLength = 8
        public static let partitionLeaderEpoch = 12
        public static let magic = 16
        public static let crc = 17
        public static let attributes = 21
        public static let lastOffsetDelta = 23
        public static let baseTimestamp = 27
        public static let maxTimestamp = 35
        public static let producerID = 43
        public static let producerEpoch = 51
        public static let baseSequence = 53
        public static let recordCount = 57
    }

    /// The offset of the batch's first record. It is kept even if compaction removes that record.
    public var baseOffset: Offset
    /// The size of the batch in bytes, including the header.
    public var sizeInBytes: Int
    /// The epoch of the leader that appended the batch, or -1 before it is appended.
    public var partitionLeaderEpoch: LeaderEpoch
    /// The CRC-32C of the batch from the attributes field to the end.
    public var crc: UInt32
    /// The compression codec, the timestamp type and the flags.
    public var attributes: RecordBatchAttributes
    /// The difference between the batch's last offset and its base offset. Compaction preserves it.
    public var lastOffsetDelta: Int32
    /// The base for the records' timestamp deltas. See also `deleteHorizon`.
    public var baseTimestamp: Timestamp
    /// The largest timestamp of the batch.
    public var maxTimestamp: Timestamp
    /// The producer id, or -1 if the producer is not idempotent.
    public var producerID: ProducerID
    /// The producer epoch, or -1 if the batch has no producer id.
    public var producerEpoch: Int16
    /// The sequence number of the first record, or -1 if the batch has none.
    public var baseSequence: Int32
    /// The number of records in the batch. It can be 0 after compaction.
    public var recordCount: Int32

    /// Decodes the header of the batch that starts at `index`. `bytes` need not contain the records.
    @inlinable
    public init(_ bytes: SharedBytes, at index: Int = 0) throws(RecordBatchError) {
        precondition(index >= 0 && index <= bytes.count, "the index is out of bounds")
        let available = bytes.count - index
        guard available >= Self.probeSize else {
            throw .truncated(needed: Self.size, available: available)
        }
        let length: Int32 = bytes.integer(at: index + FieldOffset.batchLength)
        sizeInBytes = Int(length) + Self.lengthPrefix
        let magic: Int8 = bytes.integer(at: index + FieldOffset.magic)
        guard magic == 2 else {
            // Messages of formats 0 and 1 may be smaller than the header of a batch.
            let isMessage = sizeInBytes >= Self.oldMessageSizeMin
            throw isMessage ? .unsupportedMagic(magic) : .tooSmall(size: sizeInBytes)
        }
        guard sizeInBytes >= Self.size else { throw .tooSmall(size: sizeInBytes) }
        guard available >= Self.size else {
            throw .truncated(needed: Self.size, available: available)
        }
        baseOffset = Offset(bytes.integer(at: index + FieldOffset.baseOffset))
        partitionLeaderEpoch = LeaderEpoch(
            bytes.integer(at: index + FieldOffset.partitionLeaderEpoch))
        crc = bytes.integer(at: index + FieldOffset.crc)
        attributes = RecordBatchAttributes(
            rawValue: bytes.integer(at: index + FieldOffset.attributes))
        lastOffsetDelta = bytes.integer(at: index + FieldOffset.lastOffsetDelta)
        baseTimestamp = Timestamp(bytes.integer(at: index + FieldOffset.baseTimestamp))
        maxTimestamp = Timestamp(bytes.integer(at: index + FieldOffset.maxTimestamp))
        producerID = ProducerID(bytes.integer(at: index + FieldOffset.producerID))
        producerEpoch = bytes.integer(at: index + FieldOffset.producerEpoch)
        baseSequence = bytes.integer(at: index + FieldOffset.baseSequence)
        recordCount = bytes.integer(at: index + FieldOffset.recordCount)
        try check()
    }

    @inlinable
    func check() throws(RecordBatchError) {
        guard attributes.assignedCodec != nil else {
            throw .unknownCodec(UInt8(truncatingIfNeeded: attributes.rawValue & 7))
        }
        guard recordCount >= 0 else { throw .invalidRecordCount(recordCount) }
        // The offset after the last one must not overflow either, because `nextOffset` computes it.
        guard
            lastOffsetDelta >= 0, baseOffset >= .zero,
            baseOffset.rawValue < Int64.max - Int64(lastOffsetDelta)
        else { throw .invalidOffsets(base: baseOffset.rawValue, lastDelta: lastOffsetDelta) }
    }
}

extension RecordBatchHeader {
    /// The magic byte. It is always 2, the only supported message format.
    @inlinable public var magic: Int8 { 2 }
    /// The offset of the batch's last record. It is kept even if compaction removes that record.
    @inlinable public var lastOffset: Offset { baseOffset + Int64(lastOffsetDelta) }
    /// The offset after the batch.
    @inlinable public var nextOffset: Offset { lastOffset.next }
    /// The compression codec of the records.
    @inlinable
    public var compression: CompressionCodec {
        guard let codec = attributes.assignedCodec else {
            preconditionFailure("decoding rejects unknown codecs")
        }
        return codec
    }
    @inlinable public var timestampType: TimestampType { attributes.timestampType }
    @inlinable public var isTransactional: Bool { attributes.isTransactional }
    @inlinable public var isControl: Bool { attributes.isControl }
    @inlinable public var hasDeleteHorizon: Bool { attributes.hasDeleteHorizon }
    /// The time after which compaction may remove the batch's tombstones or transaction markers, if one is set
    /// (KIP-534).
    @inlinable
    public var deleteHorizon: Timestamp? { hasDeleteHorizon ? baseTimestamp : nil }
    /// True if the batch shows no sign of compaction: it has a record for every offset and no delete horizon.
    @inlinable
    public var hasAllRecords: Bool { recordCount == lastOffsetDelta &+ 1 && !hasDeleteHorizon }
    /// Whether an idempotent or transactional producer wrote the batch.
    @inlinable public var hasProducerID: Bool { producerID > .none }
    /// The sequence number of the last record, or -1 if the batch has none.
    @inlinable
    public var lastSequence: Int32 {
        guard baseSequence >= 0 else { return -1 }
        return Self.sequence(baseSequence, advancedBy: lastOffsetDelta)
    }

    /// Adds `count` to a sequence number, wrapping from 2147483647 to 0. Neither argument may be negative.
    @inlinable
    public static func sequence(_ sequence: Int32, advancedBy count: Int32) -> Int32 {
        Int32(truncatingIfNeeded: (Int64(sequence) + Int64(count)) & Int64(Int32.max))
    }
}
