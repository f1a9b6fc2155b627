public import Model

/// A transactional id among others.
public struct TransactionListing: Hashable, Sendable {
    public let id: Identifier
    public let coordinator: BrokerID
    public let producerID: ProducerID
    /// As Kafka names it: `Ongoing`, `CompleteCommit`, …
    public let state: String
}

/// A transactional id as its coordinator knows it.
public struct TransactionDescription: Hashable, Sendable {
    public let id: Identifier
    public let coordinator: BrokerID
    public let producerID: ProducerID
    public let producerEpoch: Int16
    /// As Kafka names it.
    public let state: String
    public let timeout: Duration
    /// When its transaction began; nil if none has.
    public let startedAt: Timestamp?
    /// Ascending.
    public let partitions: [TopicPartition]
}

/// A producer as one partition remembers it.
public struct ProducerDescription: Hashable, Sendable {
    public let id: ProducerID
    public let epoch: Int16
    /// -1 before the first marker.
    public let coordinatorEpoch: Int32
    public let lastSequence: Int32
    public let lastTimestamp: Timestamp
    /// Where its open transaction begins; nil without one.
    public let transactionStart: Offset?
}
