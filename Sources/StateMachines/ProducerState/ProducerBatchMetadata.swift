public import Model
internal import Records

/// The metadata of an appended batch, retained to detect a producer's retry of it (KIP-98; Kafka's `BatchMetadata`).
public struct ProducerBatchMetadata: Hashable, Sendable {
    /// Sequence number of the last record; -1 if the batch had none.
    public let lastSequence: Int32
    /// Offset of the last record.
    public let lastOffset: Offset
    /// The difference between the offsets of the batch's last and first records. Their sequence numbers differ by the
    /// same amount.
    public let offsetDelta: Int32
    /// The batch's largest timestamp.
    public let timestamp: Timestamp

    public init(
        lastSequence: Int32, lastOffset: Offset, offsetDelta: Int32, timestamp: Timestamp
    ) {
        self.lastSequence = lastSequence
        self.lastOffset = lastOffset
        self.offsetDelta = offsetDelta
        self.timestamp = timestamp
    }

    init(_ header: RecordBatchHeader) {
        self.init(
            lastSequence: header.lastSequence, lastOffset: header.lastOffset,
            offsetDelta: header.lastOffsetDelta, timestamp: header.maxTimestamp)
    }

    /// The batch's base offset, which is returned in the response to a duplicate.
    public var firstOffset: Offset { lastOffset - Int64(offsetDelta) }

    /// Sequence number of the first record; sequences wrap from 2147483647 to 0.
    public var firstSequence: Int32 {
        guard lastSequence >= 0 else { return -1 }
        return Int32(
            truncatingIfNeeded: (Int64(lastSequence) - Int64(offsetDelta)) & Int64(Int32.max))
    }
}
