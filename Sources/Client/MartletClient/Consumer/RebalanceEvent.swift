internal import ClientRuntime

/// A change to a consumer's assignment, or the failure of an automatic commit.
public enum RebalanceEvent: Sendable {
    /// The consumer has received these partitions, and reads each from its committed offset.
    case assigned([TopicPartition])
    /// The consumer is about to release these partitions. It can still commit their offsets.
    case revoked([TopicPartition])
    /// These partitions may already belong to other members, because the group rebalanced without this consumer.
    case lost([TopicPartition])
    /// An automatic commit failed. The records may be delivered again.
    case commitFailed(KafkaError)

    init(_ event: ClientModel.RebalanceEvent) {
        switch event {
        case .assigned(let partitions): self = .assigned(partitions.map { TopicPartition($0) })
        case .revoked(let partitions): self = .revoked(partitions.map { TopicPartition($0) })
        case .lost(let partitions): self = .lost(partitions.map { TopicPartition($0) })
        case .commitFailed(let error): self = .commitFailed(KafkaError(error))
        }
    }
}
