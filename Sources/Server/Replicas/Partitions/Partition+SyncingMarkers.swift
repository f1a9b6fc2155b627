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
    /// True if this replica must sync its log before it acknowledges further records.
    ///
    /// The value can be true even with `flush.before.ack=false`. For example, with `flush.before.ack=true`, the log
    /// buffers batches in memory until the next sync. If the config then changes to false, the buffered batches still
    /// need that sync. Otherwise `kill -9` would lose them.
    var needsSyncBeforeAck: Bool {
        settings.flushBeforeAck || log.hasUncommittedTail
            || log.hasUnsyncedTransactionMarker
                && replicaManager.topicSettings.settings(of: InternalTopics.transactions)
                    .flushBeforeAck
    }

    /// Schedules a sync of the log to make a transaction marker durable. With `flush.before.ack=false`, markers need a
    /// sync, but ordinary records do not.
    ///
    /// Does nothing if a sync is already in flight. When that sync ends, `acknowledgeUnsyncedRecords` starts another
    /// sync if a marker is still unsynced.
    func syncTransactionMarker() {
        if syncState == .idle { replicaManager.groupCommit.add(self) }
    }

    /// Acknowledges the records that were appended while an fsync of the log was running. Call this method when the
    /// fsync ends. The method does nothing unless the topic has `flush.before.ack=false`.
    ///
    /// In such a topic, ordinary records need no fsync, so they are acknowledged at once. A transaction marker must be
    /// durable first. If the new records include a marker, this method starts another fsync, and the acknowledgement
    /// follows that fsync.
    func acknowledgeUnsyncedRecords() {
        if !settings.flushBeforeAck, role != .idle { syncIfNeeded() }
    }
}
