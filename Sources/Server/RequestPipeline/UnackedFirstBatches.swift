package import Model

/// The producers on one connection whose first batch for a partition has not been acknowledged yet.
///
/// A producer has several batches in flight. The first can fail with a retriable error (unknown topic, not yet leader,
/// not enough replicas) that clears before the second arrives. A log without state for the producer would accept the
/// second batch, as Kafka does, and librdkafka would then count the first as delivered. To prevent that loss, the log
/// must contain an unacknowledged first batch before it accepts a later one (docs/differences-from-kafka.md).
package struct UnackedFirstBatches {
    /// The maximum number of batches tracked per connection. Further batches are not tracked and are accepted as in
    /// Kafka.
    static let limit = 10_000

    /// A producer and a partition. The topic is identified by name or by ID, as in the request.
    package struct Key: Hashable {
        package let topic: Identifier
        package let topicID: UUID
        package let partition: Int32
        package let producer: ProducerID

        package init(topic: Identifier, topicID: UUID, partition: Int32, producer: ProducerID) {
            self.topic = topic
            self.topicID = topicID
            self.partition = partition
            self.producer = producer
        }
    }

    private var open: Set<Key> = []

    /// Records a batch that starts at `sequence`. Returns true if the log must already have state for its producer.
    package mutating func requiresProducerState(_ key: Key, sequence: Int32) -> Bool {
        guard sequence == 0 else { return open.contains(key) }
        if open.count < Self.limit { open.insert(key) }
        return false
    }

    /// Stops tracking a producer whose first batch has been appended.
    package mutating func acknowledged(_ key: Key) { open.remove(key) }
}
