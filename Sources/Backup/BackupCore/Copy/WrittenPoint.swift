internal import Model

/// A restore point that the backup has written. The backup compares each restore point with the previous restore point,
/// and records the differences in the `BackupTimeline`.
package struct WrittenPoint: Sendable {
    let chain: Int64
    let time: Timestamp
    let clockTime: Timestamp
    let state: BackupState

    /// Creates the description of a restore point that was written to the backup's storage.
    ///
    /// - Parameter manifest: The manifest of the stored object that contains the restore point.
    /// - Parameter state: The state of the backup after that object was written.
    package init(_ manifest: ObjectManifest, _ state: BackupState) {
        chain = manifest.name.chain
        time = manifest.newestPointTime
        clockTime = manifest.newestClockTime
        self.state = state
    }

    /// The numbers of the older backup chains that must not be deleted. A chain is a full backup and its increments.
    ///
    /// This restore point lacks the records that the backup could not read from the cluster. These older chains still
    /// contain such records.
    package var neededChains: Set<Int64> {
        Set(state.unreadPartitions.values.filter { !$0.wasEmpty }.map(\.lastReadChain))
            .union(state.earlierCopies.values.joined().map(\.chain))
    }

    /// Returns the descriptions of a partition's backups, oldest first.
    ///
    /// The last element describes the partition's backup in this restore point. Any other elements describe older
    /// backups that are still waiting to be compared with a newer backup. Such a comparison detects records that the
    /// source cluster has lost.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the backed-up copies of one partition that must be compared with the next restore point to detect lost
    /// records.
    ///
    /// The result starts with the copies from older restore points that have not been compared yet. It normally ends
    /// with the copy in this restore point. That last copy is omitted if the next restore point only appends records to
    /// it, which is the case if the log ID and the backup chain stay the same.
    ///
    /// - Parameters:
    ///   - id: The ID of the partition's backed-up log in this restore point. The ID changes whenever the partition is
    ///     copied again from the beginning.
    ///   - successor: The ID of the partition's backed-up log in the next restore point.
    ///   - next: The number of the next restore point's backup chain.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns, for each partition, the backup of that partition that covers the most offsets. This method chooses
    /// among the backups that `copies(of:)` returns, which can include backups from older restore points.
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
