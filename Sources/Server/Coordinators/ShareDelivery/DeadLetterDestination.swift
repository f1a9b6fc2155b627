internal import Configuration
internal import Metadata
internal import Model

/// The result of looking up where the dead-letter records of a share partition go. The rules are those of Kafka's
/// `ShareGroupDLQStateManager` (KIP-1191).
enum DeadLetterDestination: Equatable {
    /// The partition of the dead-letter topic, its leader, and the topic's `max.message.bytes`.
    case partition(PartitionKey, leader: BrokerID, batchBytesMax: Int)
    /// The topic does not exist, and the broker may create it.
    case missingTopic
    /// The topic must not be used until an operator changes the configuration.
    case forbidden(reason: String)

    /// The topic config with which the owner of a topic allows its use as a dead-letter topic.
    static let enableConfig = "errors.deadletterqueue.group.enable"

    init(
        topic name: Identifier, sourcePartition: Int32, _ image: MetadataImage,
        _ broker: BrokerSettings
    ) {
        let prefix = Identifier(broker.text("errors.deadletterqueue.topic.name.prefix") ?? "")
        guard !name.hasPrefix("__"), name.hasPrefix(prefix) else {
            self = .forbidden(
                reason: "The topic name must start with '\(prefix)' and not with '__'. "
                    + "Rename it or change errors.deadletterqueue.topic.name.prefix.")
            return
        }
        guard let topic = image.topic(named: name), topic.partitionCount > 0 else {
            self =
                broker.flag("errors.deadletterqueue.auto.create.topics.enable")
                ? .missingTopic
                : .forbidden(
                    reason:
                        "The topic does not exist. Create it with \(Self.enableConfig)=true, or set "
                        + "errors.deadletterqueue.auto.create.topics.enable=true.")
            return
        }
        let resource = ConfigResource(.topic, name)
        guard image.canonicalConfig(Self.enableConfig, of: resource) == "true" else {
            self = .forbidden(
                reason: "The topic is not a dead-letter topic. Set \(Self.enableConfig)=true on it."
            )
            return
        }
        let number = sourcePartition % Int32(topic.partitionCount)
        let bytesMax = image.canonicalConfig("max.message.bytes", of: resource)
        self = .partition(
            PartitionKey(topic.id, number), leader: topic.partition(number)?.leader ?? .none,
            batchBytesMax: bytesMax.flatMap { Int($0) } ?? broker.int("message.max.bytes"))
    }
}
