internal import Bytes
internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// Decides when a follower must replace its log with a copy of the leader's log (decisions 0350 and 0507).
///
/// The follower records the cause in its `ReplicaHealth`, and keeps appending the fetched batches as a Kafka follower
/// does. The log stays this replica's log until the `ReplicaRebuilder` has completed a replacement.
extension Partition {
    // MARK: The follower

    /// Examines the records of a fetch response before the follower appends them.
    func checkForMissedCompaction(in records: SharedBytes, leaderHighWatermark: Offset)
        throws(LogError)
    {
        // In a topic that is not compacted, a gap may mean that the leader has lost records. A copy of the leader's log
        // could then lack records that this replica still has.
        guard !lifecycle.isSwapping else { return }
        if settings.cleaning != nil,
            let end = try endOfMissedRecords(in: records, leaderHighWatermark: leaderHighWatermark)
        {
            if !log.needsRebuild {
                try log.setNeedsRebuild(true)
                context.node.log.info(
                    "replicaMissedCompaction",
                    ["partition": name, "logEnd": log.logEndOffset.rawValue])
            }
            startRebuildIfNeeded()
            rebuilder?.missedRecords(below: end)
        }
        rebuilder?.leaderResponded(highWatermark: leaderHighWatermark)
    }

    /// Returns the end of the last batch in `records` that follows or contains an offset gap, because a tombstone or a
    /// transaction marker may be missing in that gap. Returns nil if there is no such batch.
    private func endOfMissedRecords(in records: SharedBytes, leaderHighWatermark: Offset)
        throws(LogError) -> Offset?
    {
        guard !records.isEmpty else { return nil }
        let isCopying = follower?.continueCopy(
            isLogEmpty: log.logStartOffset == log.logEndOffset, deleteRetention: deleteRetention,
            now: context.loop.now)
        guard isCopying == false else { return nil }
        var sequence = RecordBatchSequence(records)
        var batches: [(offsets: Range<Offset>, recordCount: Int)] = []
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                // The append rejects corrupt batches whose offsets do not ascend.
                guard batch.baseOffset < batch.nextOffset,
                    batch.baseOffset >= batches.last?.offsets.upperBound ?? log.logEndOffset
                else { return nil }
                batches.append((batch.baseOffset..<batch.nextOffset, Int(batch.recordCount)))
            }
        } catch {
            throw .corruptBatch(error)
        }
        // The new batches of a mirrored topic have the gaps of the source's compaction, which all replicas share.
        return LogRebuild.endOfLastGap(
            in: batches, after: log.logEndOffset,
            below: isMirrored ? leaderHighWatermark : Offset(.max))
    }

    /// Continues a rebuild in a new leader epoch. Call this method before the first fetch.
    func resumeRebuild() {
        guard rebuildCause != nil else { return }
        rebuilder = ReplicaRebuilder(
            self, isOutsideISR: !assigned.inSyncReplicas.contains(context.nodeID))
    }

    /// Starts a rebuild if this follower's health has begun to require a rebuild in the current leader epoch.
    func startRebuildIfNeeded() {
        guard rebuilder == nil, follower != nil, rebuildCause != nil else { return }
        rebuilder = ReplicaRebuilder(self, isOutsideISR: false)
    }

    /// Leaves the repair of the corrupt ranges to a rebuild. Fetching only these ranges could resurrect deleted keys,
    /// because each replica compacts independently. Returns false if no replacement can be built at present.
    package func repairByRebuild() -> Bool {
        guard follower != nil else { return false }
        log.isRepairedByRebuild = true
        startRebuildIfNeeded()
        rebuilder?.startAttemptIfDue()
        return rebuilder != nil && rebuilder?.obstacle == nil
    }

    /// Ends the rebuild in this leader epoch, and discards an incomplete replacement.
    func endRebuild() {
        rebuilder.take()?.stop()
        markUnrepairedByRebuild()
        log.isRepairedByRebuild = false
    }

    /// The reason why the leader's log must replace this replica's log, or nil if there is no such reason.
    var rebuildCause: ReplicaHealth.RebuildCause? {
        guard assigned.replicas.count > 1 else { return nil }
        return log.health.rebuildCause(isCompacted: settings.cleaning != nil)
    }

    /// The reason why this replica is not rebuilding a log that needs a rebuild, or nil if there is no such reason.
    package var rebuildObstacle: String? {
        let obstacle =
            leader != nil && log.needsRebuild
            ? "the replica is the leader" : rebuilder?.obstacle?.description
        return obstacle != nil && !isOffline && rebuildCause != nil ? obstacle : nil
    }

    // MARK: The leader

    /// True if compaction must not remove tombstones and transaction markers, because a follower is copying this log.
    package var isAwaitingCopy: Bool {
        leader?.isAwaitingCopy(deleteRetention: deleteRetention, now: context.loop.now) == true
    }

    private var deleteRetention: Duration { settings.cleaning?.deleteRetention ?? .zero }

    /// Records a follower's read for a replacement of its log. Returns an error result if this log must not replace
    /// the follower's log at present, and otherwise nil.
    func recordCopy(_ copy: LogCopyField, from offset: Offset) -> FetchPartitionResult? {
        guard let isHighWatermarkCurrent = leader?.isHighWatermarkCurrent else {
            return .failure(.notLeaderOrFollower)
        }
        // An unconfirmed gap may be a lost segment whose records the follower still has. After a compaction above the
        // high watermark, the follower cannot know which later records have replaced the removed records.
        guard log.health.unconfirmedGaps.isEmpty,
            isHighWatermarkCurrent || !log.isCompacted(from: highWatermark)
        else { return .failure(.offsetNotAvailable) }
        leader?.replacementRead(
            by: copy.follower, from: offset, upTo: copy.end, now: context.loop.now)
        return nil
    }
}
