package import Bytes
public import Model
internal import Records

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
    /// Returns the records of a batch that has failed, in the order of `tokens`. A sender therefore needs no copy of
    /// its unacknowledged records. The result is empty if the batch was written.
    public let failedRecords: @Sendable () -> [ProducerRecord]

    private init(
        partition: TopicPartition, tokens: [UInt64], outcome: Outcome,
        failedRecords: @escaping @Sendable () -> [ProducerRecord]
    ) {
        (self.partition, self.tokens, self.outcome) = (partition, tokens, outcome)
        self.failedRecords = failedRecords
    }

    /// Creates the report of a batch that the producer has encoded.
    package init(batch: SharedBytes, partition: TopicPartition, tokens: [UInt64], outcome: Outcome)
    {
        self.init(partition: partition, tokens: tokens, outcome: outcome) {
            guard case .failed = outcome else { return [] }
            return Self.decodeRecords(of: batch, in: partition)
        }
    }

    /// Creates the report of a record that failed before it was added to a batch.
    package init(failing record: ProducerRecord, token: UInt64, with error: ClientError) {
        self.init(
            partition: TopicPartition(record.topic, record.partition ?? -1), tokens: [token],
            outcome: .failed(error), failedRecords: { [record] })
    }

    private static func decodeRecords(of batch: SharedBytes, in partition: TopicPartition)
        -> [ProducerRecord]
    {
        var records: [ProducerRecord] = []
        do {
            var cursor = try RecordBatchView(batch).records(limit: Int(Int32.max))
            while let record = try cursor.next() {
                records.append(
                    ProducerRecord(
                        topic: partition.topic, partition: partition.partition, key: record.key,
                        value: record.value, headers: record.headers, timestamp: record.timestamp))
            }
        } catch {
            preconditionFailure("the producer cannot decode its own batch: \(error)")
        }
        return records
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
            partition: partition, tokens: Array(tokens[indices]), outcome: first.value ?? outcome
        ) { Array(failedRecords().dropFirst(indices.lowerBound).prefix(indices.count)) }
    }
}
