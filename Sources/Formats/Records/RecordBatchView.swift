public import Bytes
public import Compression
public import Model

/// A zero-copy view of one complete record batch in a shared buffer. Its header is decoded and validated once.
///
/// The `stamp` methods modify the buffer in place. Only the owner of a request frame may call them, before it shares
/// the bytes (see `SharedBytes.overwrite`).
@frozen
public struct RecordBatchView: Sendable {
    /// The bytes of exactly this batch, including its header.
    public let bytes: SharedBytes
    /// The decoded header.
    public private(set) var header: RecordBatchHeader {
        @inlinable get { fields }
        set { fields = newValue }
    }
    @usableFromInline var fields: RecordBatchHeader

    /// Creates a view of the batch that starts at `index`. Throws `truncated` if the batch is incomplete.
    ///
    /// This does not verify the CRC. See `isCRCValid`.
    @inlinable
    public init(_ bytes: SharedBytes, at index: Int = 0) throws(RecordBatchError) {
        fields = try RecordBatchHeader(bytes, at: index)
        let available = bytes.count - index
        guard fields.sizeInBytes <= available else {
            throw .truncated(needed: fields.sizeInBytes, available: available)
        }
        self.bytes = bytes[index..<index + fields.sizeInBytes]
    }

    /// The bytes after the header, compressed with `compression`.
    @inlinable public var payload: SharedBytes { bytes.suffix(from: RecordBatchHeader.size) }

    /// Computes the CRC of the current bytes. Reads the whole batch.
    @inlinable
    public func computedCRC() -> UInt32 {
        bytes.crc32c(RecordBatchHeader.FieldOffset.attributes..<bytes.count)
    }

    /// Returns true if the stored CRC matches the data. Reads the whole batch.
    @inlinable public func isCRCValid() -> Bool { computedCRC() == fields.crc }

    /// Throws `crcMismatch` unless the stored CRC matches the data.
    @inlinable
    public func checkCRC() throws(RecordBatchError) {
        let computed = computedCRC()
        guard computed == fields.crc else {
            throw .crcMismatch(stored: fields.crc, computed: computed)
        }
    }
}

extension RecordBatchView {
    @inlinable public var baseOffset: Offset { fields.baseOffset }
    @inlinable public var lastOffset: Offset { fields.lastOffset }
    @inlinable public var nextOffset: Offset { fields.nextOffset }
    @inlinable public var lastOffsetDelta: Int32 { fields.lastOffsetDelta }
    @inlinable public var sizeInBytes: Int { fields.sizeInBytes }
    @inlinable public var partitionLeaderEpoch: LeaderEpoch { fields.partitionLeaderEpoch }
    @inlinable public var magic: Int8 { fields.magic }
    @inlinable public var crc: UInt32 { fields.crc }
    @inlinable public var attributes: RecordBatchAttributes { fields.attributes }
    @inlinable public var compression: CompressionCodec { fields.compression }
    @inlinable public var timestampType: TimestampType { fields.timestampType }
    @inlinable public var isTransactional: Bool { fields.isTransactional }
    @inlinable public var isControl: Bool { fields.isControl }
    @inlinable public var hasDeleteHorizon: Bool { fields.hasDeleteHorizon }
    @inlinable public var deleteHorizon: Timestamp? { fields.deleteHorizon }
    @inlinable public var baseTimestamp: Timestamp { fields.baseTimestamp }
    @inlinable public var maxTimestamp: Timestamp { fields.maxTimestamp }
    @inlinable public var hasProducerID: Bool { fields.hasProducerID }
    @inlinable public var producerID: ProducerID { fields.producerID }
    @inlinable public var producerEpoch: Int16 { fields.producerEpoch }
    @inlinable public var baseSequence: Int32 { fields.baseSequence }
    @inlinable public var lastSequence: Int32 { fields.lastSequence }
    @inlinable public var recordCount: Int32 { fields.recordCount }
}

extension RecordBatchView {
    /// Sets the base offset in place. The CRC does not cover this field.
    @inlinable
    public mutating func stamp(baseOffset: Offset) {
        precondition(baseOffset >= .zero, "the offset must not be negative")
        precondition(
            baseOffset.rawValue < Int64.max - Int64(fields.lastOffsetDelta), "offset overflow")
        fields.baseOffset = baseOffset
        bytes.overwrite(baseOffset.rawValue, at: RecordBatchHeader.FieldOffset.baseOffset)
    }

    /// Sets the partition leader epoch in place. The CRC does not cover this field.
    @inlinable
    public mutating func stamp(partitionLeaderEpoch: LeaderEpoch) {
        fields.partitionLeaderEpoch = partitionLeaderEpoch
        bytes.overwrite(
            partitionLeaderEpoch.rawValue, at: RecordBatchHeader.FieldOffset.partitionLeaderEpoch)
    }

    /// Sets the timestamp type and the maximum timestamp in place, and recomputes the CRC if either changed.
    @inlinable
    public mutating func stamp(timestampType: TimestampType, maxTimestamp: Timestamp) {
        guard fields.timestampType != timestampType || fields.maxTimestamp != maxTimestamp else {
            return
        }
        fields.attributes.timestampType = timestampType
        fields.maxTimestamp = maxTimestamp
        bytes.overwrite(fields.attributes.rawValue, at: RecordBatchHeader.FieldOffset.attributes)
        bytes.overwrite(maxTimestamp.rawValue, at: RecordBatchHeader.FieldOffset.maxTimestamp)
        fields.crc = computedCRC()
        bytes.overwrite(fields.crc, at: RecordBatchHeader.FieldOffset.crc)
    }
}
