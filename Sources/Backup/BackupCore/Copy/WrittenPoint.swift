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
    /// - Parameter manifest: The manifest of the backup object. The object must have a restore point.
    /// - Parameter state: The state of the backup after that object was written.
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

    /// Describes the backups of one partition, oldest first.
    ///
    /// The last element is the partition's backup in this restore point. The other elements are older backups of the
    /// partition. They still have to be compared with this restore point, to detect records that the source cluster has
    /// lost.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the backed-up copies of a partition's log that must be compared with the next restore point to detect
    /// lost records.
    ///
    /// The result normally includes the copy in this restore point. That copy needs no comparison, and is omitted, if
    /// the next restore point only appends records to it. This is the case if both restore points have the same log ID
    /// and belong to the same backup chain.
    ///
    /// - Parameters:
    ///   - id: The ID of the partition's backed-up log in this restore point. The ID changes whenever the partition is
    ///     copied again from the beginning.
    ///   - successor: The ID of the partition's backed-up log in the next restore point.
    ///   - next: The number of the next restore point's backup chain.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns, for each partition, the backed-up log that covers the most offsets. The candidates are the partition's
    /// log in this restore point, and older backups of that log that still have to be compared with it.
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
