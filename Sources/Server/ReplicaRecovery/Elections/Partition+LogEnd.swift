package import Controller
internal import LogIntegrity
internal import LogStorage
internal import Metadata
internal import Model
package import Replicas
internal import Replication
internal import ServerCore

/// Reports a replica's log end offset and leader epochs to the controller, which compares the reports of all replicas
/// to elect a leader (decision 0138).
extension Partition {
    /// Returns this replica's log end offset, high watermark and latest leader epochs, which the controller has
    /// requested in `request`.
    ///
    /// Returns nil if the replica cannot report these values yet. In that case, the controller repeats its request in
    /// the next heartbeat response.
    package func logEnd(for request: LogEndRequest) -> ReplicaLogEnd? {
        // Report the log end offset only once this replica has reached `request.leaderEpoch`. The partition has no
        // leader in that epoch, so nothing is appended to the log. While the replica is still in an earlier epoch, its
        // log end offset can change.
        guard !isOffline, assigned.leaderEpoch == request.leaderEpoch else { return nil }
        // A replica outside the ELR may have committed records that it has never synced to disk. The controller can
        // elect that replica because of the reported log end offset, so the replica syncs its log before it reports.
        let state = context.image.partition(request.key)
        let eligible = state?.eligibleLeaderReplicas ?? []
        if !eligible.contains(context.nodeID), startSyncOfUnsyncedRecords() { return nil }
        // If damaged records above the high watermark exist only here, no follower can catch up with this replica. Its
        // uncommitted records therefore must not make it win against a candidate.
        let hidesTail =
            state?.electionCandidates.contains(context.nodeID) == false
            && log.health.damagedRanges.contains { $0.offsets.upperBound > highWatermark }
        let summary = logSummary(
            epochCount: ReplicaLogEnd.epochsMax, upTo: hidesTail ? highWatermark : nil)
        return ReplicaLogEnd(
            request: request, startOffset: log.earliestOffset, endOffset: summary.endOffset,
            highWatermark: min(highWatermark, summary.endOffset), epochEnds: summary.epochEnds)
    }

    /// Returns the log end offset, and the end offsets of the latest `epochCount` leader epochs in ascending order. The
    /// result omits epochs without records. The controller compares the replicas' results to elect a leader.
    ///
    /// Corruption can make a log look longer than it is, because no checksum covers a batch's base offset or leader
    /// epoch. This method therefore treats the log as ending before the first suspicious batch. A batch is suspicious
    /// in two cases:
    ///
    /// - The batch's leader epoch is higher than the partition's current leader epoch.
    /// - Log recovery has marked the batch as unreliable, and no leader has confirmed the log since then. A leader
    ///   confirms the log by sending further records. Confirmed batches must count, or a shorter log could win the
    ///   election.
    ///
    /// - Parameter limit: An upper bound for the returned end offsets.
    func logSummary(epochCount: Int, upTo limit: Offset? = nil) -> (
        endOffset: Offset, epochEnds: [OffsetAndEpoch]
    ) {
        var epochEnds: [OffsetAndEpoch] = []
        let impossibleEpoch = log.epochEntries.first { $0.epoch > assigned.leaderEpoch }
        let unreliableTail = log.loss.flatMap {
            log.logEndOffset <= $0.provenEnd ? $0.unreliableOffset : nil
        }
        let limits = [unreliableTail, impossibleEpoch?.startOffset, limit]
        let trustedEnd = limits.compactMap { $0 }.reduce(log.logEndOffset, min)
        var end = trustedEnd
        for entry in log.epochEntries.reversed() where entry.startOffset < end {
            guard epochEnds.count < epochCount else { break }
            epochEnds.append(OffsetAndEpoch(offset: end, epoch: entry.epoch))
            end = entry.startOffset
        }
        return (trustedEnd, epochEnds.reversed())
    }
}
