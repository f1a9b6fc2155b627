public import Model

/// The producer ID and epoch that a request carries.
public struct TransactionalProducerIdentity: Equatable, Sendable {
    public let id: ProducerID
    public let epoch: Int16

    public init(_ id: ProducerID, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }
}

/// An InitProducerId request with a transactional ID.
public struct InitProducerIDParams: Equatable, Sendable {
    public let id: Identifier
    public let timeout: Duration
    /// The producer's current ID and epoch, if it is recovering from an error (KIP-360).
    public let currentProducer: TransactionalProducerIdentity?

    public init(
        _ id: Identifier, timeout: Duration, currentProducer: TransactionalProducerIdentity? = nil
    ) {
        self.id = id
        self.timeout = timeout
        self.currentProducer = currentProducer
    }
}

/// An AddPartitionsToTxn or AddOffsetsToTxn request, which adds partitions to a transaction before it writes to them.
public struct AddPartitionsParams: Equatable, Sendable {
    public let id: Identifier
    public let producer: TransactionalProducerIdentity
    public let partitions: [TopicPartition]
    /// The version of the transaction protocol that the producer uses (KIP-890).
    public let clientVersion: Int16

    public init(
        _ id: Identifier, _ producer: TransactionalProducerIdentity, _ partitions: [TopicPartition],
        clientVersion: Int16 = 0
    ) {
        self.id = id
        self.producer = producer
        self.partitions = partitions
        self.clientVersion = clientVersion
    }
}

/// An EndTxn request, which commits or aborts a transaction.
public struct EndTransactionParams: Equatable, Sendable {
    public let id: Identifier
    public let producer: TransactionalProducerIdentity
    public let isCommit: Bool
    /// True if the producer's epoch is bumped at the end of every transaction (KIP-890).
    public let bumpsEpoch: Bool

    public init(
        _ id: Identifier, _ producer: TransactionalProducerIdentity, isCommit: Bool,
        bumpsEpoch: Bool = false
    ) {
        self.id = id
        self.producer = producer
        self.isCommit = isCommit
        self.bumpsEpoch = bumpsEpoch
    }
}
