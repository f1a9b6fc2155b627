internal import Model

/// A restore point that the backup has written. The backup compares each restore point with the previous restore point,
/// and records the differences in the `BackupTimeline`.
package struct WrittenPoint: Sendable {
    let chain: Int64
    let time: Timestamp
    let clockTime: Timestamp
    let state: BackupState

    /// Creates the restore point that a backup object holds.
    ///
    /// - Parameter state: The state after the object of `manifest`, which must have a restore point.
    package init(_ manifest: ObjectManifest, _ state: BackupState) {
        chain = manifest.name.chain
        time = manifest.newestPointTime
        clockTime = manifest.newestClockTime
        self.state = state
    }

    /// The numbers of the older backup chains that must not be deleted. These chains have records that this restore
    /// point lacks, because the backup could not read these records from the cluster.
    package var neededChains: Set<Int64> {
        Set(state.unreadPartitions.values.filter { !$0.wasEmpty }.map(\.lastReadChain))
            .union(state.earlierCopies.values.joined().map(\.chain))
    }

    /// Returns the descriptions of one partition's backups, oldest first. The last element describes the partition in
    /// this restore point. The other elements describe earlier backups that have not been compared with this restore
    /// point yet. That comparison detects records that the source cluster has lost.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the backups of a partition with which the next restore point must be compared to detect lost records. If
    /// the log ID and the backup chain are both unchanged, the next restore point only appends to the partition's
    /// backup in this restore point. The result then omits that backup.
    ///
    /// - Parameters:
    ///   - id: The partition's log ID in this restore point.
    ///   - successor: The partition's log ID in the next restore point.
    ///   - next: The number of the next restore point's backup chain.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns the description of each partition's largest backup, measured in offsets. The candidates are the
    /// partition's backup in this restore point, and the earlier backups that this restore point still tracks.
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
