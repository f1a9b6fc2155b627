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
    /// A sync can be necessary even with `flush.before.ack=false`. For example, just after `flush.before.ack` has
    /// changed from true to false, the log can still have batches that are only in memory. Without a sync, `kill -9`
    /// would lose these batches.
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

    /// Acknowledges the records that were appended while the log's last fsync was running. Call this method when that
    /// fsync ends. The method has an effect only in a topic with `flush.before.ack=false`.
    ///
    /// If the records include a transaction marker, this method starts another fsync instead, because a marker must be
    /// durable before it is acknowledged.
    func acknowledgeUnsyncedRecords() {
        if !settings.flushBeforeAck, role != .idle { syncIfNeeded() }
    }
}
