internal import LogStorage
internal import Model
internal import ServerCore

/// Syncs transaction markers so that they are as durable as the transaction coordinator's log, even in a topic with
/// `flush.before.ack=false` (docs/design/coordinators.md).
///
/// The coordinator never resends a marker once it has recorded that the transaction is complete. If a power failure
/// then removed the marker, the transaction would stay open in the partition. It would block `read_committed`
/// consumers, and the producer's next commit marker would commit its aborted records.
extension Partition {
    /// True if this replica must sync its log before it acknowledges further records. The value can be true even with
    /// `flush.before.ack=false`. For example, a topic that has just disabled that setting can still have batches that
    /// are only in memory, and `kill -9` would lose these batches.
    var needsSyncBeforeAck: Bool {
        settings.flushBeforeAck || log.hasUncommittedTail
            || log.hasUnsyncedTransactionMarker
                && replicaManager.topicSettings.settings(of: InternalTopics.transactions)
                    .flushBeforeAck
    }

    /// Schedules a sync of the log for an unsynced transaction marker, unless a sync is already in flight. When the
    /// sync in flight ends, `acknowledgeUnsyncedRecords` starts another sync if a marker is still unsynced. Ordinary
    /// records cause no further sync, because they need no sync with `flush.before.ack=false`.
    func syncTransactionMarker() {
        if syncState == .idle { replicaManager.groupCommit.add(self) }
    }

    /// In a topic with `flush.before.ack=false`, acknowledges the records that were appended while a sync was running.
    /// If these records include a transaction marker, this method starts another sync instead.
    func acknowledgeUnsyncedRecords() {
        if !settings.flushBeforeAck, role != .idle { syncIfNeeded() }
    }
}
