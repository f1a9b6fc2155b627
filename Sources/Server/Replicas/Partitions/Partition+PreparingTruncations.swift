internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Prepares a follower's truncation by running two syncs on the log directory's flusher thread. That thread syncs the
/// logs of many partitions together (decision 0509).
///
/// - The first sync makes the segment files durable. It is needed for the batches that so far are durable only in the
///   journal.
/// - The second sync records the truncation in the log's manifest file. This record invalidates the log's journal
///   entries.
///
/// During the syncs, the follower does not fetch. The follower keeps its records, so it can still become the leader.
///
/// The preparation is only an optimization. If the log changes after the syncs, the truncation itself syncs again, on
/// the event loop.
extension Partition {
    private struct PendingTruncation {
        let offset: Offset
        let log: PartitionLog
        let logEnd: Offset
        let leadership: PartitionLeadership?
        let truncate: () throws(LogError) -> Void
    }

    /// Prepares a truncation to `offset`, and then calls `truncate`. Does not call `truncate` if a sync fails or the
    /// replica's state changes in the meantime. The leader's next response then requests the truncation again.
    func prepareTruncation(to offset: Offset, then truncate: @escaping () throws(LogError) -> Void)
        throws(LogError)
    {
        try log.writeTail()
        let pending = PendingTruncation(
            offset: offset, log: log, logEnd: log.logEndOffset, leadership: followedLeadership,
            truncate: truncate)
        lifecycle.truncationStarted()
        replicaManager.followerListener?.followerOffsetsChanged(self)
        guard let ticket = log.prepareWriteBack() else { return withdrawClaims(for: pending) }
        let (request, directory) = (PartitionSyncRequest(self, log, ticket), directory)
        let bound = LoopBound((self, request, pending), on: context.loop)
        directory.flusher.sync([ticket], on: context.loop) { failure in
            let (partition, request, pending) = bound.take()
            guard PartitionSyncRequest.complete([request], failure, in: directory) else {
                return partition.resumeAfterTruncation()
            }
            partition.withdrawClaims(for: pending)
        }
    }

    private func isStillNeeded(_ pending: PendingTruncation) -> Bool {
        !context.isClosed && !directory.isOffline && log === pending.log
            && log.logEndOffset == pending.logEnd && followedLeadership == pending.leadership
    }

    private func withdrawClaims(for pending: PendingTruncation) {
        guard isStillNeeded(pending) else { return resumeAfterTruncation() }
        let sync: ManifestSync?
        do throws(LogError) {
            sync = try log.prepareTruncation(to: pending.offset)
        } catch {
            return truncationFailed(error)
        }
        guard let sync else { return finish(pending) }
        let (directory, bound) = (directory, LoopBound((self, pending), on: context.loop))
        directory.flusher.sync([], paths: sync.paths, on: context.loop) { failure in
            let (partition, pending) = bound.take()
            if failure == nil, !directory.isOffline { partition.manifestSynced(sync) }
            // Ignore a missing manifest file. Either the log's directory was renamed in the meantime and the file is at
            // its new path, or the truncation will write the file again.
            if let failure, failure.kind != .notFound {
                partition.syncFailed(failure, in: directory)
            }
            partition.finish(pending)
        }
    }

    private func finish(_ pending: PendingTruncation) {
        guard isStillNeeded(pending) else { return resumeAfterTruncation() }
        lifecycle.truncationEnded()
        do throws(LogError) {
            try pending.truncate()
            replicaManager.followerListener?.followerOffsetsChanged(self)
        } catch {
            lifecycle.truncationStarted()
            truncationFailed(error)
        }
    }

    /// Logs an error that has occurred during a truncation, and handles a storage error as the replica fetcher does.
    /// The follower resumes fetching after `truncationRetryBackoff`.
    private func truncationFailed(_ error: LogError) {
        context.node.log.write(
            .warn, "replicaAppendFailed", peer: name.description, ["cause": error])
        switch error {
        case .file, .partialWrite, .closed: storageFailed(error)
        default: break
        }
        resumeAfterTruncation(after: Self.truncationRetryBackoff)
    }
}
