public import Model

/// The ID and epoch of a producer that commits offsets in a transaction.
public struct TransactionalOffsetProducer: Equatable, Sendable {
    public let id: ProducerID
    public let epoch: Int16

    public init(id: ProducerID, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }
}
