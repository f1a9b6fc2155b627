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

    /// Returns the backup copies of one partition, oldest first. The last element is the copy in this restore point.
    /// The other elements are earlier copies that still have to be compared with that copy.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the backup copies of a partition that must be compared with the partition's copy in the next restore
    /// point. `id` is the partition's log ID in this restore point. `successor` and `next` are the log ID and the
    /// backup chain number in the next restore point. If the log ID and the chain are both unchanged, the next restore
    /// point only extends this restore point's copy, so the result omits that copy.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns, for each partition, the backup copy that has the most offsets.
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
