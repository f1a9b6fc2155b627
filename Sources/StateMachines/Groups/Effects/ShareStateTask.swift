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

    /// One topic or partition of an admin request that is waiting for a share state change.
    enum RequestItem: Equatable, Sendable {
        /// A topic or partition whose result is known without contacting a share coordinator.
        case resolved(ErrorCode)
        case partition(PartitionKey)
        /// A requested topic. Its result is an error if the change fails for any of its partitions.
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
    /// A number that distinguishes this share state request from the group's other ones.
    let number: UInt64
}
