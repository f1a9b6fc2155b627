internal import LogDirectories
internal import LogIntegrity
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

extension Partition {
    /// Truncates the log after the leader has reported a diverging epoch in a Fetch response (KIP-595). The log keeps
    /// only the records that can still match the leader's log.
    ///
    /// - Parameters:
    ///   - divergence: The diverging epoch, and the offset at which that epoch ends in the leader's log.
    ///   - leaderStart: The leader's log start offset, according to the Fetch response.
    ///   - sender: The leader and the leader epoch to which the Fetch request was sent.
    ///   - isPrepared: True if the file syncs that a truncation requires are already done. This method starts these
    ///     syncs if necessary, and calls itself with true when they have completed.
    func truncate(
        after divergence: OffsetAndEpoch, leaderStart: Offset, from sender: PartitionLeadership,
        isPrepared: Bool = false
    ) throws(LogError) {
        guard let follower, !isPaused else { return }
        let (divergingEpoch, leaderEnd) = (divergence.epoch, divergence.offset)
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
        // Normally, keep the records below the divergence offset (`point`). Remove all local records instead if they
        // cannot be verified, which is the case if both of these conditions hold:
        //
        // - This broker was down when an operator ran `confirm-recovery` after a recovery of the metadata quorum
        //   (docs/design/quorum.md). That command checks only the records of running brokers.
        // - The leader has no records below `point` to compare with the local records, for example because of
        //   retention.
        //
        // The broker sets the removed records aside.
        let keepsPrefix = !isUnexamined || point > leaderStart
        let target = truncationTarget(removingFrom: keepsPrefix ? point : log.logStartOffset)
        if !isPrepared, sender == followedLeadership, log.isOnDisk, target < log.logEndOffset {
            return try prepareTruncation(to: target) { [self] () throws(LogError) in
                try truncate(
                    after: divergence, leaderStart: leaderStart, from: sender, isPrepared: true)
            }
        }
        let impact = impact(ofTruncatingTo: target, leader: follower.leader)
        let reason = RemovalReason.diverged(sender, mayBeCommitted: impact != nil)
        try setAside(Removal(reason: reason, impact: impact, offset: target)) {
            [self] destination throws(LogError) in
            if target < highWatermark, mirror == nil {
                // The truncation removes committed records. In a topic that is not mirrored, this happens only if the
                // leader was elected uncleanly or has lost data, so log an error.
                context.node.log.error(
                    "truncatedBelowHighWatermark",
                    [
                        "partition": name, "to": target.rawValue,
                        "highWatermark": highWatermark.rawValue,
                    ])
            }
            if target > log.logStartOffset, mayLackSharedRecords(below: target) {
                try log.markUnreliable(log.logStartOffset..<target)
            }
            try truncate(to: target, movingSegmentsTo: destination)
        }
    }

    /// True if the `confirm-recovery` command has skipped this log because this broker was down. An operator runs that
    /// command after a disaster recovery of the metadata quorum, to check the logs of the running brokers.
    private var isUnexamined: Bool {
        context.isDeletionHeld && !context.image.deletionHold.coversAllNodes
    }

    /// Checks for a possible log divergence that the leader cannot detect.
    ///
    /// After a disaster recovery of the metadata quorum, the leader and this follower may have different records at the
    /// same offsets. The follower assumes such a divergence if both of these conditions hold:
    ///
    /// - This broker was down when an operator ran `confirm-recovery`, so that command has not checked the local log.
    /// - The leader's log starts exactly where the local log ends, so the two logs have no common offsets to compare.
    ///
    /// This follower may then have the only copy of its records.
    ///
    /// - Returns: The local log's end offset and last epoch if the follower must assume a divergence, and nil
    ///   otherwise.
    func unverifiableEnd(leaderStart: Offset) -> OffsetAndEpoch? {
        guard !isLogEndConfirmed, leaderStart == log.logEndOffset,
            log.logStartOffset < leaderStart, isUnexamined, let epoch = log.latestEpoch
        else { return nil }
        return OffsetAndEpoch(offset: leaderStart, epoch: epoch)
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
        try truncateLog(to: target, movingSegmentsTo: destination)
        startRebuildIfNeeded()
        replicaManager.followerListener?.followerOffsetsChanged(self)
    }

    /// Truncates the log of a follower or of an idle replica, and updates the replica's state.
    func truncateLog(to target: Offset, movingSegmentsTo destination: String?) throws(LogError) {
        // A truncation can fail after it has removed records, which a future log must not keep.
        defer { send { $0.logTruncated() } }
        try log.truncate(to: target, now: context.loop.wallTime, movingSegmentsTo: destination)
        if role == .idle { setIdleRole(highWatermark: min(highWatermark, log.logEndOffset)) }
        follower?.truncated(to: log.logEndOffset)
        truncationClassifier.truncated(to: log.logEndOffset)
        lowerCheckpointsToLogEnd()
        syncIfNeeded()
        try forgetRemovedUnreliableRecords()
    }

    /// Clears `unreliableOffset` if the log has no records left at or above that offset.
    ///
    /// `unreliableOffset` marks the first record that might differ from the leader's log. If the offset stayed set, the
    /// follower would needlessly rebuild its log.
    private func forgetRemovedUnreliableRecords() throws(LogError) {
        guard let first = log.loss?.unreliableOffset,
            max(first, log.logStartOffset) >= log.logEndOffset
        else { return }
        try log.clearUnreliableOffset()
        syncIfNeeded()
    }

    /// Restarts the log at `offset`, the leader's log start offset, because the leader no longer has the records that
    /// this follower needs next.
    func truncateFullyAndStart(at offset: Offset) throws(LogError) {
        guard !isPaused else { return }
        context.node.log.warn(
            "restartedAtLeaderStart",
            ["partition": name, "from": log.logEndOffset.rawValue, "to": offset.rawValue])
        let isEmpty = log.logStartOffset == log.logEndOffset
        if isEmpty || offset > log.logEndOffset || offset < log.logStartOffset {
            let removal = removalOfWholeLog(
                restartingAt: offset, impact: impact(ofRestartingAt: offset))
            return try setAside(removal) { [self] destination throws(LogError) in
                try restartLog(at: offset, movingSegmentsTo: destination)
            }
        }
        guard let sender = followedLeadership else { return }
        try advanceLogStartDurably(to: offset, .leaderLogStart(sender, offset))
        // Records that the leader has deleted were committed, so the high watermark may advance.
        if follower?.logStartAdvanced(to: offset) == true { highWatermarkMoved() }
        fetchWatches.recordChange()
        syncIfNeeded()
    }

    func restartLog(at offset: Offset, movingSegmentsTo destination: String?) throws(LogError) {
        defer { updateIfLogRestarted(at: offset) }
        try log.truncateFully(
            andStartAt: offset, now: context.loop.wallTime, movingSegmentsTo: destination)
        try log.clearUnreliableOffset()
    }

    /// Updates the replica's state if its log was fully truncated and now starts at `offset`. Call this method even if
    /// the truncation has thrown, because the disk can fill up after the log's offsets have changed.
    func updateIfLogRestarted(at offset: Offset) {
        guard log.logStartOffset == offset, log.logEndOffset == offset else { return }
        truncationClassifier.truncated(to: offset)
        if role == .idle { setIdleRole(highWatermark: offset) }
        lowerCheckpointsToLogEnd()
        follower?.restarted(at: offset, acknowledgedEnd: acknowledgeableEnd)
        send { $0.logTruncated() }
        fetchWatches.recordChange()
        syncIfNeeded()
    }

    /// Applies the high watermark and log start offset from the leader's fetch response.
    func applyLeaderHighWatermark(_ leaderHighWatermark: Offset, logStart: Offset) {
        isLogEndConfirmed = leaderHighWatermark <= log.logEndOffset || isLogEndConfirmed
        if leaderHighWatermark <= log.logEndOffset, !isTruncating,
            log.loss?.unreliableOffset == nil || log.logStartOffset == log.logEndOffset
        {
            clearLoss()
        }
        follower?.endCopyIfComplete(
            leaderHighWatermark: leaderHighWatermark,
            lastEpoch: keepsSourceEpochs ? assigned.leaderEpoch : log.latestEpoch)
        if follower?.applyLeaderHighWatermark(leaderHighWatermark) == true { highWatermarkMoved() }
        guard logStart > log.earliestOffset, logStart <= highWatermark,
            let sender = followedLeadership
        else { return }
        do throws(LogError) {
            try advanceLogStartDurably(to: logStart, .leaderLogStart(sender, logStart))
            fetchWatches.recordChange()
            replicaManager.maintenance.removeSegmentsBelowStart(of: self)
        } catch {
            storageFailed(error)
        }
    }
}
