internal import Model

/// A restore point as the backup wrote it. A session compares each point with the previous point to extend the
/// `BackupTimeline`.
package struct WrittenPoint: Sendable {
    let chain: Int64
    let time: Timestamp
    let clockTime: Timestamp
    let state: BackupState

    /// - Parameter state: The state after the object of `manifest`, which must have a restore point.
    package init(_ manifest: ObjectManifest, _ state: BackupState) {
        chain = manifest.name.chain
        time = manifest.newestPointTime
        clockTime = manifest.newestClockTime
        self.state = state
    }

    /// The chains that have records which this point lacks, because the backup could not read these records from the
    /// cluster. Retention keeps these chains.
    package var neededChains: Set<Int64> {
        Set(state.unreadPartitions.values.filter { !$0.wasEmpty }.map(\.lastReadChain))
            .union(state.earlierCopies.values.joined().map(\.chain))
    }

    /// Returns the earlier copies that a log of this point replaces and has not been compared with yet, followed by the
    /// log's own copy.
    func copies(of id: LogID) -> [EarlierCopy] {
        let own = state.cuts[id].map {
            EarlierCopy(
                chain: chain, time: time, offsets: $0.offsets,
                gaps: state.gaps(of: id, within: $0.offsets), lastBatch: state.lastBatches[id],
                summary: state.retentionSummaries[id] ?? RetentionSummary())
        }
        return (state.earlierCopies[id] ?? []) + (own.map { [$0] } ?? [])
    }

    /// Returns the copies of a log with which the log `successor` of the next point must be compared. The result omits
    /// the log's own copy if the next point continues that copy.
    func copies(of id: LogID, replacedBy successor: LogID, inChain next: Int64) -> [EarlierCopy] {
        chain == next && id == successor ? state.earlierCopies[id] ?? [] : copies(of: id)
    }

    /// Returns the copy with the most offsets for each partition.
    func largestCopies(of partitions: [RestorePoint.Partition]) -> [EarlierCopy] {
        partitions.compactMap { copies(of: $0.id).max { $0.offsetCount < $1.offsetCount } }
    }
}
