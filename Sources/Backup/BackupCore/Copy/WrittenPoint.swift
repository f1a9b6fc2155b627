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

    /// The numbers of the older backup chains that must not be deleted.
    ///
    /// If the backup could not read some records from the cluster, these records are missing from this restore point.
    /// An older chain must be kept if it still contains such records.
    package var neededChains: Set<Int64> {
        Set(state.unreadPartitions.values.filter { !$0.wasEmpty }.map(\.lastReadChain))
            .union(state.earlierCopies.values.joined().map(\.chain))
    }

    /// Returns the backed-up copies of one partition, oldest first. If this restore point includes the partition, the
    /// last element is this restore point's copy.
    ///
    /// There can be several copies, because the backup sometimes copies a partition again from the beginning. To detect
    /// lost records, the backup compares each older copy with the new copy. An older copy is listed until that
    /// comparison is done.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the old backup copies of a partition that must still be checked for lost records.
    ///
    /// The backup sometimes copies a partition again from the beginning. It then compares the new copy with the old
    /// copies to detect lost records. The copy `id` counts as old only if the next restore point uses a different copy.
    ///
    /// - Parameters:
    ///   - id: The ID of the partition's copy in this restore point.
    ///   - successor: The ID of the partition's copy in the next restore point.
    ///   - next: The number of the next restore point's backup chain. A new chain always makes a new copy.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns the largest backed-up copy of each partition, measured by the number of offsets. A partition can have
    /// several copies if it was backed up again from the beginning (see `copies(of:)`).
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
