internal import ConnectAPI

/// The choice of the task that maintains a table. Tasks that compact at the same time rewrite the same files, and all
/// but one of them leave orphan files.
///
/// The task that has the lowest partition of the table position maintains the table. That partition may be idle or
/// unassigned, so another task performs one run after it has committed several times while the partition stood still.
struct MaintenanceSchedule {
    static let stalledCommitsMax = 10

    private var lowestOffset: Int64?
    private var stalledCommits = 0

    /// Returns true if the task maintains the table after a commit or a load.
    ///
    /// - Parameter lowest: The lowest partition of the table position, with its next offset.
    mutating func isDue(
        lowest: (partition: SinkPartition, offset: Int64)?, assignment: Set<SinkPartition>,
        afterCommit: Bool
    ) -> Bool {
        guard let lowest, !assignment.contains(lowest.partition) else { return true }
        if lowest.offset != lowestOffset { (lowestOffset, stalledCommits) = (lowest.offset, 0) }
        if afterCommit { stalledCommits += 1 }
        guard stalledCommits >= Self.stalledCommitsMax else { return false }
        stalledCommits = 0
        return true
    }
}
