public import Model

/// One transactional ID in the result of `listTransactions`.
public struct TransactionListing: Hashable, Sendable {
    public let id: Identifier
    public let coordinator: BrokerID
    public let producerID: ProducerID
    /// Kafka's name of the transaction state, such as `Ongoing` or `CompleteCommit`.
    public let state: String
}

/// The coordinator's state for a transactional ID.
public struct TransactionDescription: Hashable, Sendable {
    public let id: Identifier
    public let coordinator: BrokerID
    public let producerID: ProducerID
    public let producerEpoch: Int16
    /// Kafka's name of the transaction state.
    public let state: String
    public let timeout: Duration
    /// The start time of the transaction, or nil if none has started.
    public let startedAt: Timestamp?
    /// The partitions in the transaction, in ascending order.
    public let partitions: [TopicPartition]
}

/// The producer state that a partition keeps for one producer ID, as DescribeProducers returns it.
public struct ProducerDescription: Hashable, Sendable {
    public let id: ProducerID
    public let epoch: Int16
    /// The coordinator epoch of the last transaction marker, or -1 before the first marker.
    public let coordinatorEpoch: Int32
    public let lastSequence: Int32
    public let lastTimestamp: Timestamp
    /// The first offset of the producer's open transaction, or nil if there is none.
    public let transactionStart: Offset?
}
