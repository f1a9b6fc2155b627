internal import LogStorage
package import Model
internal import Replication

extension Partition {
    /// Returns the log end offset, and the end offsets of the latest `epochCount` leader epochs in ascending order.
    ///
    /// An epoch in which this replica led without appending a record is omitted, because such an epoch does not make
    /// the log any more complete.
    ///
    /// No checksum covers the base offset and the leader epoch of a batch, so a damaged log can look longer than an
    /// intact log. The summary therefore ends where the log is unreliable, and before a future leader epoch.
    package func logSummary(epochCount: Int) -> (endOffset: Offset, epochEnds: [OffsetAndEpoch]) {
        var epochEnds: [OffsetAndEpoch] = []
        let impossibleEpoch = log.epochEntries.first { $0.epoch > assigned.leaderEpoch }
        let limits = [log.loss?.refetchOffset, impossibleEpoch?.startOffset]
        let trustedEnd = limits.compactMap { $0 }.reduce(log.logEndOffset, min)
        var end = trustedEnd
        for entry in log.epochEntries.reversed() where entry.startOffset < end {
            guard epochEnds.count < epochCount else { break }
            epochEnds.append(OffsetAndEpoch(offset: end, epoch: entry.epoch))
            end = entry.startOffset
        }
        return (trustedEnd, epochEnds.reversed())
    }

    /// Starts to sync the log to disk if the log has unsynced records, and returns true in that case. Returns false if
    /// all records are synced, or if the topic disables `flush.before.ack`. After a broker was killed, its log can have
    /// records that are only in the page cache.
    package func startSyncOfUnsyncedRecords() -> Bool {
        guard settings.flushBeforeAck, log.durableOffset < log.logEndOffset else { return false }
        replicaManager.groupCommit.add(self)
        return true
    }
}
