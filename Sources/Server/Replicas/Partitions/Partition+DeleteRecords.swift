internal import LogDirectories
internal import LogStorage
internal import Metadata
package import Model
package import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

extension ReplicaManager {
    /// Deletes records from this shard's partitions and waits for their followers until `deadline`.
    package func deleteRecords(
        _ parts: [DeleteRecordsPartition], until deadline: Instant,
        for operation: LoopBound<DeleteRecordsOperation>
    ) {
        afterAcknowledgedWrites(to: parts.map(\.key)) {
            self.advanceLogStarts(parts, until: deadline, for: operation)
        }
    }

    private func advanceLogStarts(
        _ parts: [DeleteRecordsPartition], until deadline: Instant,
        for operation: LoopBound<DeleteRecordsOperation>
    ) {
        var waiting: [Partition] = []
        for part in parts {
            let outcome: DeleteRecordsResult?
            if let partition = partitions[part.key] {
                outcome = partition.deleteRecords(part, until: deadline, operation)
                if outcome == nil { waiting.append(partition) }
            } else {
                outcome = DeleteRecordsResult(error: missingPartitionResult(of: part.key).error)
            }
            guard let outcome else { continue }
            operation.run { $0.record(part.index, outcome) }
        }
        guard !waiting.isEmpty else { return }
        context.loop.scheduleTimer(at: deadline) {
            for partition in waiting { partition.expireDeletions(at: deadline) }
        }
    }
}

extension Partition {
    /// Advances the log start offset. Returns nil if the request must wait until the offset is durable on this replica
    /// and on the followers.
    func deleteRecords(
        _ part: DeleteRecordsPartition, until deadline: Instant,
        _ operation: LoopBound<DeleteRecordsOperation>
    ) -> DeleteRecordsResult? {
        if let rejection = validateEpochAndRole(currentLeaderEpoch: .none) {
            return DeleteRecordsResult(error: rejection.error)
        }
        guard settings.mayDeleteRecords, !isMirrored else {
            return DeleteRecordsResult(error: .policyViolation)
        }
        let offset = part.offset == .none ? highWatermark : part.offset
        guard offset >= .zero, offset <= highWatermark else {
            return DeleteRecordsResult(error: .offsetOutOfRange)
        }
        // Reject the request while an electable replica is down. That replica would miss the deletion, and the deleted
        // records would reappear if it became the leader (decision 0350).
        guard offset <= log.earliestOffset || !isElectableReplicaDown else {
            return DeleteRecordsResult(error: .notEnoughReplicas)
        }
        do throws(LogError) {
            try deleteRecordsAsLeader(below: offset, .deleteRecords(below: offset))
        } catch {
            storageFailed(error)
            return DeleteRecordsResult(error: .kafkaStorageError)
        }
        let low = lowWatermark
        if low >= offset, recordLogStartRemotely() { return DeleteRecordsResult(lowWatermark: low) }
        deletionWaiters.append(DelayedDeleteRecords(part, upTo: offset, until: deadline, operation))
        return nil
    }

    /// Advances the log start offset, deletes the segments below it, and informs the followers.
    func deleteRecordsAsLeader(below offset: Offset, _ reason: RemovalReason) throws(LogError) {
        guard try advanceLogStartDurably(to: offset, reason) else { return }
        context.node.log.info("recordsDeleted", ["partition": name, "logStart": offset.rawValue])
        replicaManager.maintenance.removeSegmentsBelowStart(of: self)
        // If this is the only replica, also write the new log start offset to the checkpoint file soon. The log
        // stores that offset in its manifest file. If the manifest file is lost, no other replica can supply the
        // offset, so the checkpoint file serves as a second copy.
        if assigned.replicas.count == 1 {
            context.controlPlane?.run { $0.requestCheckpoints(for: .deletion) }
        }
        fetchWatches.recordChange()
        // Wake parked follower fetches so that their responses carry the new log start offset.
        fetchWatches.fireFollowers()
    }

    /// After an unclean election, raises the leader's log start offset to a follower's log start offset
    /// (docs/design/replication.md). An uncleanly elected leader may have missed a DeleteRecords request that the
    /// follower has applied.
    ///
    /// This method never deletes records that were written after the election, because a missed request cannot have
    /// covered them. If the follower has deleted such records, it has only applied retention earlier than the leader.
    func adoptLogStart(ofFollower offset: Offset) {
        guard leader != nil, settings.mayDeleteRecords, !context.isDeletionHeld else { return }
        let history = context.node.replicaHistory
        let epochs = log.epochEntries
        let earlierCount = epochs.prefix { history.hadUncleanElection(key, after: $0.epoch) }.count
        guard earlierCount > 0, earlierCount < epochs.count else { return }
        let electionOffset = epochs[earlierCount].startOffset
        pendingLogStart = max(pendingLogStart ?? .zero, min(offset, electionOffset))
        applyPendingLogStart()
    }

    /// Advances the log start offset to `pendingLogStart`, as far as the high watermark allows.
    func applyPendingLogStart() {
        guard let target = pendingLogStart else { return }
        if target <= highWatermark { pendingLogStart = nil }
        do throws(LogError) {
            try deleteRecordsAsLeader(
                below: min(target, highWatermark), .deleteRecords(below: target))
        } catch {
            storageFailed(error)
        }
    }

    /// Advances the log start offset and requests the sync that makes it durable. Returns true if the offset moved.
    @discardableResult
    func advanceLogStartDurably(to offset: Offset, _ reason: RemovalReason) throws(LogError) -> Bool
    {
        let previous = log.earliestOffset
        guard offset > previous, decideRemoval(of: previous..<offset, reason).isPermitted,
            try log.advanceLogStart(to: offset)
        else { return false }
        try log.persistLogStart(after: previous)
        replicaManager.groupCommit.add(self)
        return true
    }

    /// Completes DeleteRecords requests, or informs the leader, after a sync has made the log start offset durable.
    func logStartBecameDurable() {
        finishDeletions()
        if follower != nil { replicaManager.followerListener?.followerOffsetsChanged(self) }
    }

    /// The lowest log start offset that the replicas have made durable. A replica counts if its broker is live, or if
    /// the replica could be elected leader. The value is -1 until all these replicas have reported their offsets.
    var lowWatermark: Offset {
        guard let leader else { return .none }
        return leader.lowestLogStart(own: log.durableLogStartOffset) { id in
            isLive(id) || leader.mayBeElected(id)
        }
    }

    /// True if the ISR has fewer than `min.insync.replicas` members while another replica is down. The replica that is
    /// down may then be an eligible leader replica (ELR), and could be elected later.
    private var isElectableReplicaDown: Bool {
        leader?.hasEnoughInSync == false
            && assigned.replicas.contains { $0 != context.nodeID && !isLive($0) }
    }

    private func isLive(_ broker: BrokerID) -> Bool {
        context.image.broker(broker)?.isFenced == false
    }

    /// Completes each DeleteRecords request for which the low watermark has reached the requested offset. This method
    /// is called after a follower's fetch, and after a change of the ISR or of a broker's registration. It is also
    /// called when the log start offset has been synced to disk or recorded in tiered storage.
    package func finishDeletions() {
        guard !deletionWaiters.isEmpty, recordLogStartRemotely() else { return }
        let low = lowWatermark
        for waiter in deletionWaiters where waiter.offset <= low {
            waiter.finish(DeleteRecordsResult(lowWatermark: low))
        }
        deletionWaiters.removeAll { $0.isDone }
    }

    /// Fails the pending DeleteRecords requests whose deadline has passed with REQUEST_TIMED_OUT.
    func expireDeletions(at now: Instant) {
        let outcome = DeleteRecordsResult(error: .requestTimedOut, lowWatermark: lowWatermark)
        for waiter in deletionWaiters where waiter.deadline <= now { waiter.finish(outcome) }
        deletionWaiters.removeAll { $0.isDone }
    }

    /// Fails all pending DeleteRecords requests because this replica is no longer the leader.
    func failDeletions(_ error: ErrorCode) {
        let waiters = deletionWaiters
        deletionWaiters = []
        for waiter in waiters { waiter.finish(DeleteRecordsResult(error: error)) }
    }
}
