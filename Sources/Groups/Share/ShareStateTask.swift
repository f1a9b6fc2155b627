internal import Coordination
public import Model

/// What share coordinators are to do for a group, and who waits for it. The household has them do it and tells
/// `GroupShard.statesChanged`.
public struct ShareStateTask: Equatable, Sendable {
    public enum Change: Equatable, Sendable {
        /// Set states up. A partition without a start offset begins where the group's `share.auto.offset.reset` says
        /// when it is first read.
        case initialize(stateEpoch: Int32, startOffsets: [PartitionKey: Offset])
        case delete
    }

    /// Part of a request that waits for the answer.
    enum Part: Equatable, Sendable {
        /// It was not asked of anybody.
        case settled(ErrorCode)
        case partition(PartitionKey)
        /// It fails if any of the topic's partitions does.
        case topic(TopicID)
    }

    enum Purpose: Equatable, Sendable {
        /// Members subscribe to the partitions.
        case assignment
        /// Somebody alters or deletes offsets, and is told a code for each part.
        case offsets(Ticket, [Part])
        /// Somebody deletes the group.
        case groupDeletion(Ticket)
    }

    public let group: Identifier
    public let partitions: PartitionSet
    public let change: Change
    let purpose: Purpose
    /// Tells it from others of the same group.
    let number: UInt64
}
