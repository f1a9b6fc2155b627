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

    package init(partition: TopicPartition, tokens: [UInt64], outcome: Outcome) {
        (self.partition, self.tokens, self.outcome) = (partition, tokens, outcome)
    }

    /// Returns the result of the record at `index` in the batch.
    public func result(at index: Int) -> Result<RecordMetadata, ClientError> {
        switch outcome {
        case .failed(let error): .failure(error)
        case .written(let base, let appendTime):
            .success(
                RecordMetadata(
                    partition: partition, offset: base == .none ? base : base + Int64(index),
                    appendTime: appendTime))
        }
    }

    /// Returns the report of some consecutive records of the batch.
    package subscript(indices: Range<Int>) -> DeliveryReport {
        let first = result(at: indices.lowerBound).map {
            Outcome.written(baseOffset: $0.offset, appendTime: $0.appendTime)
        }
        return DeliveryReport(
            partition: partition, tokens: Array(tokens[indices]), outcome: first.value ?? outcome)
    }
}
