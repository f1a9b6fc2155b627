internal import Coordination
public import Model

/// A request to the share coordinators to initialize or delete a group's share state. The driver sends it and reports
/// the result to `GroupCoordinatorShard.shareStateChanged`.
public struct ShareStateTask: Equatable, Sendable {
    public enum Change: Equatable, Sendable {
        /// Initializes share state. For a partition without a start offset, the group's `share.auto.offset.reset`
        /// determines the offset at the first fetch.
        case initialize(stateEpoch: Int32, startOffsets: [PartitionKey: Offset])
        case delete
    }

    /// One topic or partition of the admin request that waits for this task.
    enum RequestItem: Equatable, Sendable {
        /// The result is already known, and no share coordinator was contacted.
        case resolved(ErrorCode)
        case partition(PartitionKey)
        /// A topic, which fails if any of its partitions fails.
        case topic(TopicID)
    }

    enum Purpose: Equatable, Sendable {
        /// The share state must be initialized before the partitions can be assigned to members.
        case assignment
        /// An admin client alters or deletes offsets. Its response has one error code per requested topic or partition.
        case offsets(RequestTicket, [RequestItem])
        /// An admin client deletes the group.
        case groupDeletion(RequestTicket)
    }

    public let group: Identifier
    public let partitions: PartitionSet
    public let change: Change
    let purpose: Purpose
    /// Distinguishes this task from other tasks of the same group.
    let number: UInt64
}
