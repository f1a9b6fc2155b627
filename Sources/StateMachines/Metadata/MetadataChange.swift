public import Model

/// The part of the image that one record changed, as tracked by `MetadataDelta`.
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
