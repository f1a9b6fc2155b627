internal import Bytes
internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// Decides when a follower must rebuild its log (decisions 0350 and 0507).
///
/// The follower records the reason for the rebuild in its `ReplicaHealth`. The `ReplicaRebuilder` then writes the
/// replacement. Until the replacement is complete, the follower keeps using its current log and appends fetched batches
/// to it as usual.
extension Partition {
    // MARK: The follower

    /// Starts a rebuild if the leader's compaction has removed a tombstone or a transaction marker before this follower
    /// could fetch it. Call this method before the follower appends `records`.
    ///
    /// - Parameter leaderRemovalEnd: The leader's tombstone removal end. An Apache Kafka leader sends none, so any
    ///   offset gap in its log may have held a tombstone.
    func checkForMissedCompaction(
        in records: SharedBytes, leaderHighWatermark: Offset, leaderRemovalEnd: Offset?
    )
        throws(LogError)
    {
        // Rebuild the follower's log only if the topic is compacted. In other topics, an offset gap in the fetched
        // batches may mean that the leader has lost records. This follower may still have some of the lost records, and
        // replacing its log would discard them.
        guard !lifecycle.isSwapping else { return }
        if settings.cleaning != nil,
            let end = try endOfMissedRecords(in: records, leaderHighWatermark: leaderHighWatermark)
        {
            if !log.needsRebuild, log.logEndOffset < leaderRemovalEnd ?? end {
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

    /// Looks for offset gaps before and inside the fetched batches. A gap means that the leader has compacted records
    /// away before this follower could fetch them. The missed records may include a tombstone or a transaction marker.
    ///
    /// - Returns: The end offset of the last batch with such a gap, or nil if there is no such batch.
    private func endOfMissedRecords(in records: SharedBytes, leaderHighWatermark: Offset)
        throws(LogError) -> Offset?
    {
        guard !records.isEmpty else { return nil }
        let isCopying = follower?.continueCopy(
            isLogEmpty: log.logStartOffset == log.logEndOffset, deleteRetention: deleteRetention,
            now: context.loop.now)
        guard isCopying == false else { return nil }
        var sequence = RecordBatchSequence(records)
        var batches: [RecordBatchHeader] = []
        do throws(RecordBatchError) {
            while let batch = try sequence.next() {
                // Stop looking for offset gaps if the batches' offsets do not ascend. Such batches are corrupt, and the
                // append will reject them.
                guard batch.baseOffset < batch.nextOffset,
                    batch.baseOffset >= batches.last?.nextOffset ?? log.logEndOffset
                else { return nil }
                batches.append(batch.header)
            }
        } catch {
            throw .corruptBatch(error)
        }
        // In a mirrored topic, ignore the offset gaps at or above the leader's high watermark. Such gaps were copied
        // from the source cluster's compacted log. Every replica has them, so they do not mean that this follower has
        // missed records.
        return batches.endOfLastGap(
            after: log.logEndOffset, below: isMirrored ? leaderHighWatermark : Offset(.max))
    }

    /// Starts to rebuild the log from the leader if this follower needs a rebuild and has not started it yet.
    func startRebuildIfNeeded() {
        guard rebuilder == nil, follower != nil, rebuildCause != nil else { return }
        rebuilder = ReplicaRebuilder(self)
    }

    /// Repairs a corrupt log by rebuilding it. Returns false if a rebuild is not possible at present.
    ///
    /// Fetching only the corrupt ranges would be unsafe in a compacted topic. The leader may already have removed a
    /// tombstone from such a range, while this replica still has an older record for the same key. The deleted key
    /// would then reappear.
    package func repairByRebuild() -> Bool {
        guard follower != nil else { return false }
        log.isRepairedByRebuild = true
        startRebuildIfNeeded()
        rebuilder?.startAttemptIfDue()
        return rebuilder != nil && rebuilder?.obstacle == nil
    }

    /// Stops rebuilding this replica's log from the leader's log, and discards the incomplete future log.
    func endRebuild() {
        rebuilder.take()?.stop()
        markUnrepairedByRebuild()
        log.isRepairedByRebuild = false
    }

    /// The reason why this replica must rebuild its log, or nil if there is no such reason.
    var rebuildCause: ReplicaHealth.RebuildCause? {
        guard assigned.replicas.count > 1 else { return nil }
        return log.health.rebuildCause(isCompacted: settings.cleaning != nil)
    }

    /// The reason why this replica cannot rebuild its log from the leader at present. The value is nil if the log needs
    /// no rebuild, or if nothing blocks the rebuild.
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

    /// The tombstone removal end that followers receive, or nil for a mirrored log. Each offset gap from the source
    /// raises the value of a mirrored log, and a follower syncs its manifest for each new value that it receives.
    var removalEndForFollowers: Offset? { isMirrored ? nil : log.tombstoneRemovalEnd }

    private var deleteRetention: Duration { settings.cleaning?.deleteRetention ?? .zero }

    /// Handles a fetch from a follower that is rebuilding its log. The method records how far the follower has copied.
    ///
    /// - Returns: Nil if the fetch can proceed. An error if this replica is not the leader, or if the follower's copy
    ///   could be incomplete.
    func recordCopy(_ copy: LogCopyField, from offset: Offset) -> FetchPartitionResult? {
        guard let isHighWatermarkCurrent = leader?.isHighWatermarkCurrent else {
            return .failure(.notLeaderOrFollower)
        }
        // The follower is rebuilding its log from this log. Reject the fetch in the two cases in which the copy could
        // lack records:
        // - This log has an offset gap that has not been checked against another replica. The gap may be a lost segment
        //   whose records the follower still has.
        // - This leader was just elected, and its high watermark is still below the end of the compacted records.
        //   Compaction may have removed a key's older records and kept only a record above the high watermark. A copy
        //   that ends at the high watermark would have no record for that key.
        guard log.health.unconfirmedGaps.isEmpty,
            isHighWatermarkCurrent || !log.isCompacted(from: highWatermark)
        else { return .failure(.offsetNotAvailable) }
        leader?.replacementRead(
            by: copy.follower, from: offset, upTo: copy.end, now: context.loop.now)
        return nil
    }
}
