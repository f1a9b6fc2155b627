package import Model

/// A partition's leader and leader epoch, as observed by the invariant checker. The node's leader epoch for the
/// partition never falls below this one afterwards.
public struct ObservedLeadership: Sendable {
    package let topicPartition: TopicPartition
    package let node: BrokerID
    package let epoch: LeaderEpoch
}
