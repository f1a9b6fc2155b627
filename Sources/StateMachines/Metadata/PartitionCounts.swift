internal import Model

/// The numbers of partitions in all topics of a metadata image.
public struct PartitionCounts: Equatable, Sendable {
    public private(set) var all = 0
    public private(set) var leaderless = 0
    /// The partitions that their preferred leader does not lead, including the partitions without a leader.
    public private(set) var withoutPreferredLeader = 0
    public private(set) var reassigning = 0

    /// Counts `new` in place of `old`. A new partition has no `old`, and a removed partition has no `new`.
    mutating func replace(_ old: PartitionImage?, with new: PartitionImage?) {
        if let old { adjust(for: old, by: -1) }
        if let new { adjust(for: new, by: 1) }
    }

    private mutating func adjust(for partition: PartitionImage, by difference: Int) {
        all += difference
        if partition.leader == nil { leaderless += difference }
        if partition.leader != partition.preferredLeader { withoutPreferredLeader += difference }
        if partition.isReassigning { reassigning += difference }
    }
}
