internal import Bytes
internal import Model
internal import Records

/// The producers on one connection whose first batch for a partition has not been acknowledged yet.
///
/// A producer has several batches in flight. The first can fail with a retriable error (unknown topic, not yet leader,
/// not enough replicas) that clears before the second arrives. A log without state for the producer would accept the
/// second batch, as Kafka does, and librdkafka would then count the first as delivered. To prevent that loss, the log
/// must contain an unacknowledged first batch before it accepts a later one (docs/differences-from-kafka.md).
struct UnackedFirstBatches {
    /// The maximum number of batches tracked per connection. Further batches get Kafka's behavior.
    static let limit = 10_000

    /// A producer and a partition. The topic is identified by name or by ID, as in the request.
    struct Key: Hashable {
        let topic: Identifier
        let topicID: UUID
        let partition: Int32
        let producer: ProducerID
    }

    private var open: Set<Key> = []

    /// Records a batch that starts at `sequence`. Returns true if the log must already have state for its producer.
    mutating func requiresProducerState(_ key: Key, sequence: Int32) -> Bool {
        guard sequence == 0 else { return open.contains(key) }
        if open.count < Self.limit { open.insert(key) }
        return false
    }

    /// Stops tracking a producer whose first batch has been appended.
    mutating func acknowledged(_ key: Key) { open.remove(key) }
}

extension RecordBatchHeader {
    /// Returns the header of a batch that has a producer ID and sequence numbers, or nil for any other bytes.
    static func idempotentHeader(_ bytes: SharedBytes) -> RecordBatchHeader? {
        do throws(RecordBatchError) {
            let header = try RecordBatchHeader(bytes)
            return header.hasProducerID ? header : nil
        } catch {
            // Batch validation reports the error later.
            return nil
        }
    }
}
