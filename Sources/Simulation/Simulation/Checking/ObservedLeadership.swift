internal import Model

/// A leader epoch observed on a node. From then on, the node's epoch for the partition is at least this one.
public struct ObservedLeadership: Sendable {
    let topicPartition: TopicPartition
    let node: BrokerID
    let epoch: LeaderEpoch
}
