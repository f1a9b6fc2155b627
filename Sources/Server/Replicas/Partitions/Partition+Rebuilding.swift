internal import Bytes
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// Rebuilds the log of a follower that has missed records which the leader's compaction has removed (decision 0350).
///
/// The follower decides before it appends the fetched batches. Its log is therefore always a valid prefix of the
/// partition, and a restart needs no record of the decision.
extension Partition {
    /// A former log of this replica, which stays in the set-aside store until the new copy has replaced it.
    struct ReplacedLog {
        let task: SetAsideCopyTask
        let directory: LogDirectoryHandle
        /// The offset that the new copy must reach.
        let end: Offset
    }

    /// True if compaction must not remove tombstones and transaction markers, because a follower is copying this log.
    package var isAwaitingCopy: Bool {
        leader?.isAwaitingCopy(deleteRetention: deleteRetention, now: context.loop.now) == true
    }

    private var deleteRetention: Duration { settings.cleaning?.deleteRetention ?? .zero }

    /// Empties the log if `records` cannot be appended to it safely. The follower then fetches from the log's start.
    ///
    /// - Returns: True if the caller must discard `records`.
    func rebuildIfOutdated(before records: SharedBytes, leaderStart: Offset, leaderEnd: Offset)
        throws(LogError) -> Bool
    {
        // Remove the former logs, because the new copy needs their space and the leader still serves the records.
        if !replacedLogs.isEmpty, directory.isFull, !records.isEmpty {
            removeReplacedLogs(below: Offset(.max))
        }
        // An electable replica that has reached the high watermark cannot have missed a record that compaction has
        // removed.
        guard !records.isEmpty, log.logEndOffset < leaderEnd || !isElectable else { return false }
        let isCopying = follower?.continueCopy(
            isLogEmpty: log.logStartOffset == log.logEndOffset, deleteRetention: deleteRetention,
            now: context.loop.now)
        guard isCopying == false, try Self.lacksRecords(records, from: log.logEndOffset) else {
            return false
        }
        guard !isSwappingLog, !isTruncationPending else { return true }
        let start = max(leaderStart, log.earliestOffset)
        var removal = Removal(reason: .logReset, impact: .possiblyCommitted, offset: nil)
        // Only a compacted topic removes the former log after the rebuild. In another topic, the gap may mean that the
        // leader has lost records, so the former log stays set aside.
        if settings.cleaning != nil, !context.isDeletionHeld {
            removal.replacementEnd = max(leaderEnd, log.logEndOffset)
        }
        try setAside(removal) { [self] destination throws(LogError) in
            context.node.log.info(
                "replicaRebuildStarted",
                [
                    "partition": name, "logEnd": log.logEndOffset.rawValue, "from": start.rawValue,
                    "cause": "The leader has compacted records that this replica has not fetched.",
                ])
            try restartLog(at: start, movingSegmentsTo: destination)
            replicaManager.followerListener?.followerOffsetsChanged(self)
        }
        return true
    }

    /// Removes the former logs whose new copy is complete at `end`. They are not kept, because they can contain records
    /// that have since been deleted.
    func removeReplacedLogs(below end: Offset) {
        for replaced in replacedLogs where replaced.end <= end {
            discard(replaced.task, in: replaced.directory)
        }
        replacedLogs.removeAll { $0.end <= end }
    }

    /// Returns true if an offset between `start` and the end of the batches in `records` has no record.
    private static func lacksRecords(_ records: SharedBytes, from start: Offset) throws(LogError)
        -> Bool
    {
        var batches = RecordBatchSequence(records)
        var (expected, hasGap) = (start, false)
        do throws(RecordBatchError) {
            while let batch = try batches.next() {
                let offsetCount = batch.nextOffset - batch.baseOffset
                if batch.baseOffset > expected || Int64(batch.recordCount) < offsetCount {
                    // A corrupt record count must not empty the log.
                    try batch.checkCRC()
                    hasGap = true
                }
                // The offsets of a corrupt batch can overlap with the next batch. The append rejects such batches.
                if batch.baseOffset < expected, expected > start { return false }
                expected = batch.nextOffset
            }
        } catch {
            throw .corruptBatch(error)
        }
        return hasGap
    }
}
