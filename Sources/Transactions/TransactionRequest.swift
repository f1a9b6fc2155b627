public import Model

/// A producer that says who it is.
public struct ProducerClaim: Equatable, Sendable {
    public let id: ProducerID
    public let epoch: Int16

    public init(_ id: ProducerID, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }
}

/// InitProducerId: a producer begins with a transactional id.
public struct InitializeRequest: Equatable, Sendable {
    public let id: Identifier
    public let timeout: Duration
    /// Who it was, if it goes on after an error (KIP-360).
    public let former: ProducerClaim?

    public init(_ id: Identifier, timeout: Duration, former: ProducerClaim? = nil) {
        self.id = id
        self.timeout = timeout
        self.former = former
    }
}

/// AddPartitionsToTxn, AddOffsetsToTxn: records, or offsets, are about to come.
public struct EnlistRequest: Equatable, Sendable {
    public let id: Identifier
    public let producer: ProducerClaim
    public let partitions: [TopicPartition]
    /// Which protocol the producer speaks.
    public let clientVersion: Int16

    public init(
        _ id: Identifier, _ producer: ProducerClaim, _ partitions: [TopicPartition],
        clientVersion: Int16 = 0
    ) {
        self.id = id
        self.producer = producer
        self.partitions = partitions
        self.clientVersion = clientVersion
    }
}

/// EndTxn.
public struct EndRequest: Equatable, Sendable {
    public let id: Identifier
    public let producer: ProducerClaim
    public let isCommit: Bool
    /// The producer takes a new epoch with each end (KIP-890).
    public let raisesEpoch: Bool

    public init(
        _ id: Identifier, _ producer: ProducerClaim, isCommit: Bool, raisesEpoch: Bool = false
    ) {
        self.id = id
        self.producer = producer
        self.isCommit = isCommit
        self.raisesEpoch = raisesEpoch
    }
}
