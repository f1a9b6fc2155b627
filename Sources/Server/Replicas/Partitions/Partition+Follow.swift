internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

extension Partition {
    /// Truncates the log to the last offset at which it may still match the leader's, after the leader reported a
    /// diverging epoch (KIP-595).
    func truncate(divergingEpoch: LeaderEpoch, leaderEnd: Offset) throws(LogError) {
        guard let follower, !isSwappingLog, !isTruncationPending else { return }
        let own = log.endOffset(of: divergingEpoch)
        let point = follower.truncationPoint(
            divergingEpoch: divergingEpoch, leaderEnd: leaderEnd, ownEpoch: own.epoch,
            ownEnd: own.offset)
        if point < log.logStartOffset, let start = log.remoteStartOffset {
            // The logs diverge below the local log, so this replica must restart from the leader's remote segments.
            try truncateFullyAndStart(at: start)
            replicaManager.followerListener?.followerOffsetsChanged(self)
            return
        }
        // If a quorum recovery was confirmed without this broker, the leader's retention has resumed. The leader can
        // then report a divergence above the true offset, so this broker sets its whole log aside (decision 0301). The
        // exception is a replica in the ISR or the ELR, which has all committed records and must keep them.
        let isUnexamined = context.isDeletionHeld && !context.image.deletionHold.coversAllNodes
        let keepsPrefix = !isUnexamined || isElectable
        let target = truncationTarget(removingFrom: keepsPrefix ? point : log.logStartOffset)
        let impact = impact(ofTruncatingTo: target, leader: follower.leader)
        try setAside(Removal(reason: .truncation, impact: impact, offset: target)) {
            [self] destination throws(LogError) in
            if target < highWatermark, mirror == nil {
                // Without a mirror, committed records diverge only if the leader was elected uncleanly or has lost
                // data.
                context.node.log.error(
                    "truncatedBelowHighWatermark",
                    [
                        "partition": name, "to": target.rawValue,
                        "highWatermark": highWatermark.rawValue,
                    ])
            }
            try truncate(to: target, movingSegmentsTo: destination)
        }
    }

    /// Truncates a follower's log. `destination` is the set-aside directory for the removed segments, if they are kept.
    func truncate(to target: Offset, movingSegmentsTo destination: String?) throws(LogError) {
        guard let follower else { return }
        context.node.log.info(
            "truncated",
            [
                "partition": name, "from": log.logEndOffset.rawValue, "to": target.rawValue,
                "leaderEpoch": follower.leaderEpoch.rawValue,
            ])
        _ = try log.truncate(to: target, now: context.loop.wallTime, movingSegmentsTo: destination)
        self.follower?.truncated(to: log.logEndOffset)
        logTruncated()
        replicaManager.followerListener?.followerOffsetsChanged(self)
    }

    /// Updates the replica after the end of its log was removed.
    func logTruncated() {
        truncationClassifier.truncated(to: log.logEndOffset)
        removeTruncatedCorruptRanges()
        future?.sourceChanged()
        lowerCheckpointsToLogEnd()
        syncIfNeeded()
    }

    /// Restarts the log at `offset`, the leader's log start offset, because the leader no longer has the records that
    /// this follower needs next.
    func truncateFullyAndStart(at offset: Offset) throws(LogError) {
        guard !isSwappingLog, !isTruncationPending else { return }
        context.node.log.warn(
            "restartedAtLeaderStart",
            ["partition": name, "from": log.logEndOffset.rawValue, "to": offset.rawValue])
        let isEmpty = log.logStartOffset == log.logEndOffset
        if isEmpty || offset > log.logEndOffset || offset < log.logStartOffset {
            let removal = Removal(
                reason: .logReset, impact: impact(ofRestartingAt: offset), offset: nil)
            return try setAside(removal) { [self] destination throws(LogError) in
                try restartLog(at: offset, movingSegmentsTo: destination)
            }
        }
        try advanceLogStartDurably(to: offset)
        // Records that the leader has deleted were committed, so the high watermark may advance.
        if follower?.logStartAdvanced(to: offset) == true { highWatermarkMoved() }
        fetchWatches.recordChange()
        syncIfNeeded()
    }

    func restartLog(at offset: Offset, movingSegmentsTo destination: String?) throws(LogError) {
        defer { updateIfLogRestarted(at: offset) }
        try log.truncateFully(
            andStartAt: offset, now: context.loop.wallTime, movingSegmentsTo: destination)
    }

    /// Updates the replica if its log was emptied and continues at `offset`. Call this method even if the restart has
    /// failed, because the disk can fill up after the log's offsets have changed.
    func updateIfLogRestarted(at offset: Offset) {
        guard log.logStartOffset == offset, log.logEndOffset == offset else { return }
        truncationClassifier.truncated(to: offset)
        corruptRanges = []
        if role == .idle { setIdleRole(highWatermark: offset) }
        lowerCheckpointsToLogEnd()
        follower?.restarted(at: offset, acknowledgedEnd: acknowledgeableEnd)
        future?.sourceChanged()
        fetchWatches.recordChange()
        syncIfNeeded()
    }

    /// Applies the high watermark and log start offset from the leader's fetch response.
    func applyLeaderHighWatermark(_ leaderHighWatermark: Offset, logStart: Offset) {
        isLogEndConfirmed = leaderHighWatermark <= log.logEndOffset || isLogEndConfirmed
        if leaderHighWatermark <= log.logEndOffset, !isTruncationPending { clearLoss() }
        follower?.endCopyIfComplete(
            leaderHighWatermark: leaderHighWatermark,
            lastEpoch: keepsSourceEpochs ? assigned.leaderEpoch : log.latestEpoch)
        if follower?.applyLeaderHighWatermark(leaderHighWatermark) == true { highWatermarkMoved() }
        guard logStart > log.earliestOffset, logStart <= highWatermark else { return }
        do throws(LogError) {
            try advanceLogStartDurably(to: logStart)
            fetchWatches.recordChange()
            replicaManager.maintenance.removeSegmentsBelowStart(of: self)
        } catch {
            storageFailed(error)
        }
    }
}
