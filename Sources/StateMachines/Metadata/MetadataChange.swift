public import Model

/// Identifies the resource, such as a topic or broker, that one metadata record changed. `MetadataDelta` collects these
/// changes.
public enum MetadataChange: Equatable, Sendable {
    /// The record did not change the image.
    case nothing
    case topicCreated(TopicID)
    case topicDeleted(TopicImage)
    case partition(PartitionKey)
    case partitions([PartitionKey])
    case broker(BrokerID)
    case controller(BrokerID)
    case config(ConfigResource)
    case feature(String)
    case producerIDs
    case accessControl
    case scramCredentials
    case quotas
    case delegationTokens
}
