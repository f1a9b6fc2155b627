public import Model

/// An inconsistency between a metadata record and the image to which it is applied. It means that a faulty controller
/// wrote the log or that the log was read out of order. The node must not continue replaying.
public enum MetadataReplayError: Error, Hashable, Sendable {
    case topicExists(name: Identifier, id: TopicID)
    case unknownTopic(TopicID)
    case unknownTopicName(Identifier)
    case unknownPartition(PartitionKey)
    case invalidPartitionNumber(PartitionKey)
    case unknownBroker(BrokerID)
    case wrongBrokerEpoch(BrokerID, registered: BrokerEpoch, given: BrokerEpoch)
    case unknownController(BrokerID)
    /// The number of directories differs from the number of replicas.
    case directoriesDoNotMatch(PartitionKey, replicas: Int, directories: Int)
    case invalidRecoveryState(PartitionKey, Int8)
    case invalidSecurityProtocol(Int16)
    case invalidFeatureRange(name: String, from: Int16, to: Int16)
    case invalidChange(BrokerID, Int8)
    /// A metadata transaction began inside another, or ended without having begun (KIP-868).
    case misplacedTransaction
}

extension MetadataReplayError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .topicExists(let name, let id): "topic \(name) or id \(id) already exists"
        case .unknownTopic(let id): "no topic has the id \(id)"
        case .unknownTopicName(let name): "topic \(name) does not exist"
        case .unknownPartition(let key): "partition \(key) does not exist"
        case .invalidPartitionNumber(let key): "partition \(key) has an invalid index"
        case .unknownBroker(let id): "broker \(id.rawValue) is not registered"
        case .wrongBrokerEpoch(let id, let registered, let given):
            "broker \(id.rawValue) is registered with epoch \(registered.rawValue), "
                + "but the record has epoch \(given.rawValue)"
        case .unknownController(let id): "controller \(id.rawValue) is not registered"
        case .directoriesDoNotMatch(let key, let replicas, let directories):
            "partition \(key) has \(replicas) replicas but \(directories) log directories"
        case .invalidRecoveryState(let key, let state):
            "partition \(key) has the unknown recovery state \(state)"
        case .invalidSecurityProtocol(let number): "security protocol \(number) is unknown"
        case .invalidFeatureRange(let name, let from, let to):
            "feature \(name) has a minimum level \(from) above its maximum level \(to)"
        case .invalidChange(let id, let change):
            "the registration of broker \(id.rawValue) has the invalid change value \(change)"
        case .misplacedTransaction: "a metadata transaction is nested, or ends without having begun"
        }
    }
}
