public import Model

/// The result of producing one batch. It applies to all records in the batch.
public struct DeliveryReport: Sendable {
    public enum Outcome: Hashable, Sendable {
        /// The batch was written, with its first record at `baseOffset` (`.none` if unknown).
        case written(baseOffset: Offset, appendTime: Timestamp)
        case failed(ClientError)
    }

    /// The batch's partition. The partition number is -1 for a record that failed before it was assigned a partition.
    public let partition: TopicPartition
    /// The caller's tokens for the records, in batch order.
    public let tokens: [UInt64]
    public let outcome: Outcome
}
