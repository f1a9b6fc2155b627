internal import LogStorage
internal import Model
internal import ServerCore

/// Syncs transaction markers so that they are as durable as the transaction coordinator's log, even in a topic with
/// `flush.before.ack=false` (docs/design/coordinators.md).
///
/// The coordinator never resends a marker once it has recorded that the transaction is complete. If a power failure
/// removed an unsynced marker after that point, the transaction would stay open in the partition and block
/// `read_committed` consumers. If the lost marker was an abort marker, the producer's next commit would also commit the
/// aborted records.
extension Partition {
    /// True if this replica must sync its log before it acknowledges further records. A sync is needed in four cases:
    ///
    /// - The topic has `flush.before.ack=true`.
    /// - The log has reached a flush point (see `FlushPolicyState`).
    /// - The log still has a tail, for example because `flush.before.ack` was true until recently. Without a sync,
    ///   `kill -9` would lose the tail.
    /// - The log has an unsynced transaction marker, and `__transaction_state` has `flush.before.ack=true`.
    var needsSyncBeforeAck: Bool {
        settings.flushBeforeAck || awaitsFlush || log.hasUncommittedTail
            || log.hasUnsyncedTransactionMarker
                && replicaManager.topicSettings.settings(of: InternalTopics.transactions)
                    .flushBeforeAck
    }

    /// Schedules the sync that `needsSyncBeforeAck` requires in a topic with `flush.before.ack=false`.
    ///
    /// Does nothing if a sync is already in flight. When that sync ends, `acknowledgeUnsyncedRecords` starts another
    /// sync if the log still needs it.
    func syncUnlessInFlight() {
        if syncState == .idle { replicaManager.groupCommit.add(self) }
    }

    /// Acknowledges the records that were appended during an fsync. Call this method when that fsync ends. The method
    /// applies only to topics with `flush.before.ack=false`, which normally acknowledge records without syncing them.
    ///
    /// If these records need a sync too (see `needsSyncBeforeAck`), this method starts another fsync, and the
    /// acknowledgement waits for that fsync.
    func acknowledgeUnsyncedRecords() {
        if !settings.flushBeforeAck, role != .idle { syncIfNeeded() }
    }
}
