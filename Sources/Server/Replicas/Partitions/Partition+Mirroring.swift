package import Bytes
package import InternalRecords
internal import LogManager
package import LogStorage
package import Model
internal import Ports
internal import Records
internal import Replication
internal import ServerCore
internal import Telemetry

/// The state of a cluster mirror that applies to one partition (decision 0380).
package final class PartitionMirrorState {
    package let topic: MirroredTopicState
    package let cut: MirroredTopicState.PartitionCut

    /// Extracts one partition's state from the topic's mirror state. Returns nil if the topic has no mirror state, or
    /// if the partition was added after the topic's failover.
    package init?(_ topic: MirroredTopicState?, partition: Int32) {
        guard let topic, partition < topic.partitions.count else { return nil }
        (self.topic, cut) = (topic, topic.partitions[Int(partition)])
    }
}

/// The rules for a replica of a mirrored topic. The module `Mirroring` drives these operations.
extension Partition {
    /// True if clients cannot write to the partition, because it is a copy of another cluster's partition.
    package var isMirrored: Bool { mirror.map { $0.topic.phase != .stopped } ?? false }

    /// True if the log is mirrored and has not failed over, so that it contains only the source cluster's leader
    /// epochs. The local leader does not add its own epoch to such a log.
    var keepsSourceEpochs: Bool { mirror.map { !$0.topic.phase.isDetached } ?? false }

    /// Returns true if a mirrored log must remove a leader epoch without records from its leader epoch cache. The log
    /// would otherwise reject the source's batches, which have lower epochs.
    ///
    /// A follower whose records have all been deleted keeps the epoch, because only that epoch can reveal that the
    /// follower has missed a failback.
    func mustDropEmptyEpoch(asLeader isLeader: Bool) -> Bool {
        let isPurged = log.logStartOffset > .zero && log.logStartOffset == log.logEndOffset
        return keepsSourceEpochs && (isLeader || !isPurged)
    }

    /// True if the log has not reached the leader epoch of its topic's failover. The log may then still have records
    /// that the failover removes.
    private var precedesFailover: Bool {
        mirror.map { (log.latestEpoch ?? .none).rawValue < $0.topic.failoverEpoch } ?? false
    }

    /// The last stable offset, which limits `read_committed` consumers, compaction and uploads to tiered storage. In a
    /// mirrored topic, this offset also excludes every record that a failover would remove or abort.
    package var lastStableOffset: Offset {
        let stable = log.lastStableOffset(highWatermark: highWatermark)
        guard let mirror, isMirrored || precedesFailover else { return stable }
        return min(stable, max(Offset(mirror.cut.stableOffset), log.earliestOffset))
    }

    /// True if the log extends beyond the offset at which a failover or failback of the cluster mirror truncates it
    /// (the cut). The replica must handle these records before it can become the leader.
    package var hasRecordsBeyondCut: Bool {
        guard let mirror, log.logEndOffset.rawValue > mirror.cut.endOffset else { return false }
        return mirror.topic.phase == .logTruncation
            || mirror.topic.phase == .stopping && precedesFailover
    }

    /// Returns the largest leader epoch of the log at or below `epoch`, and the end offset of that epoch. A mirrored
    /// log lacks the leader's own epoch, so every epoch after the log's last epoch ends at the log end offset.
    package func endOffset(of epoch: LeaderEpoch) -> OffsetAndEpoch {
        guard keepsSourceEpochs, epoch > log.latestEpoch ?? .none else {
            return log.endOffset(of: epoch)
        }
        return OffsetAndEpoch(offset: log.logEndOffset, epoch: log.latestEpoch ?? epoch)
    }

    /// Applies a new state of the cluster mirror to this partition, and wakes the waiting fetches, because the last
    /// stable offset may have advanced.
    package func apply(_ mirror: PartitionMirrorState?) {
        self.mirror = mirror
        fetchWatches.recordChange()
        fetchWatches.fireForHighWatermark()
        for sharePartition in sharePartitions { sharePartition.logAdvanced() }
    }

    /// Intercepts a write to a read-only mirrored topic, and returns the outcome for the writer. Returns nil if the
    /// topic is writable and the append may proceed.
    func mirrorOutcome(of part: PartitionProduceRequest) -> AppendOutcome? {
        guard let mirror, case let topic = mirror.topic, topic.phase != .stopped else { return nil }
        guard part.end != nil else {
            let message =
                "Topic \(name.topic) is a read-only copy in mirror \(topic.mirrorName). Write to the "
                + "source cluster, or fail over with martlet cluster-mirrors --stop."
            return .rejected(.failure(.policyViolation, message))
        }
        // The request writes a transaction marker. This cluster's transactions have no records in a mirrored log, so
        // the marker is normally acknowledged and dropped. In two cases a retriable error is returned instead. During a
        // failover, another replica may already accept records. During a failback that has not replaced the log's own
        // records yet, the failback can still be cancelled, and these records then need the marker.
        return topic.phase == .stopping || mirror.cut.keepsOwnRecords
            ? .rejected(.failure(.notLeaderOrFollower))
            : .appended(ProducePartitionResult(), requiredOffset: .zero)
    }

    /// The reason why the leader cannot append batches from the source cluster at present, or nil if the leader can
    /// append them.
    package var mirrorAppendObstacle: String? {
        // A failover appends only transaction markers, which may use the disk reserve.
        guard hasSpaceAsLeader(isTransactionMarker: mirror?.topic.phase == .stopping) else {
            return "The log directory \(directory.path) is full."
        }
        if areAppendsBlocked { return "The log is being truncated or moved." }
        return replicaManager.descriptors.mayOpenFiles()
            ? nil : "The broker has too many open files."
    }

    /// Appends batches from the source cluster to the leader's log, without changing their offsets and leader epochs.
    package func appendMirrored(_ batches: SharedBytes, recordCount: Int) throws(LogError) {
        // Report the append even if it throws, because a full disk can fail the append after it wrote some batches.
        defer { appendedAsLeader(bytes: batches.count, records: recordCount) }
        _ = try log.append(replicated: batches, now: context.loop.wallTime)
    }

    /// True if the ISR has at least `min.insync.replicas` members, and every replica that may be elected has durably
    /// replicated the leader's whole log.
    package var isLogEqualInISR: Bool {
        guard let leader, leader.hasEnoughInSync, leader.highWatermark == log.logEndOffset,
            !hasUnsyncedTruncation
        else { return false }
        return leader.replicas.allSatisfy {
            $0 == leader.id || !leader.mayBeElected($0)
                || leader.acknowledgedEnd(of: $0) == log.logEndOffset
        }
    }

    /// Returns the offset to which the log must be truncated in order to remove the records from `offset` on.
    ///
    /// For a mirrored topic, the result can differ from the usual truncation in two ways, because a failback must also
    /// undo the effects of the divergent records. If a compaction may have removed earlier records because of the
    /// divergent records (`mayLackSharedRecords`), the whole log is removed in the phase `logTruncation`, and the
    /// mirror copies the log again. If the log start offset is above `offset`, it decreases, because the source has
    /// other records at these offsets.
    ///
    /// A failover that interrupts a failback also removes the whole log of an elected replica, so that the failover is
    /// reported as incomplete. Once the partition has a new cut, the failback is over, and a failover keeps the records
    /// below that cut.
    func truncationTarget(removingFrom offset: Offset) -> Offset {
        guard let mirror else { return max(offset, log.logStartOffset) }
        // A failback sets the stable offset to zero, and the first cut after the failback raises it.
        let isInterruptedFailback = follower == nil && mirror.cut.stableOffset == 0
        if mirror.topic.phase == .logTruncation || isInterruptedFailback,
            mayLackSharedRecords(below: offset)
        {
            return min(offset, log.logStartOffset)
        }
        return isMirrored || precedesFailover ? offset : max(offset, log.logStartOffset)
    }

    /// Returns true if compaction may have removed a record below `offset` because a record at or above `offset` has
    /// the same key. If a cluster mirror truncates the log at `offset`, that key would then be missing.
    func mayLackSharedRecords(below offset: Offset) -> Bool {
        guard let mirror else { return false }
        // Offset gaps matter only in a failback, which a replica that was down during the phase `logTruncation`
        // performs when it returns. In any other truncation, a gap above `offset` was copied from the source cluster
        // and affects no earlier record.
        let mayBeFailback =
            mirror.topic.phase == .logTruncation || offset.rawValue <= mirror.cut.sharedEndOffset
        return log.cleanedUpTo > offset || mayBeFailback && mayHaveCopiedCompaction(beyond: offset)
    }

    /// Returns true if this log may have been fetched from a replica that had compacted its log beyond `offset`. A
    /// follower cannot see how far that replica had compacted. Any fetched offset gap therefore counts as evidence of
    /// such a compaction, unless only transaction markers follow `offset`.
    private func mayHaveCopiedCompaction(beyond offset: Offset) -> Bool {
        log.isCompacted(from: offset)
            || settings.cleaning != nil && log.copiedGapEnd > log.logStartOffset
                && !hasOnlyMarkers(from: offset)
    }

    /// Returns whether the removal of the committed batches from `offset` on loses data. A planned switch of a cluster
    /// mirror loses no data, because it removes only the markers of transactions that have no records.
    func impactOfRemovingCommitted(from offset: Offset) -> SetAsideImpact {
        (isMirrored || precedesFailover) && hasOnlyMarkers(from: offset) ? .noLoss : .committed
    }

    /// Returns true if the log has only transaction markers from `offset` on. Returns false if these batches cannot be
    /// read, or if they are larger than 1 MiB.
    package func hasOnlyMarkers(from offset: Offset) -> Bool {
        var (position, remainingBytes) = (offset, 1 << 20)
        do throws(LogError) {
            while position < log.logEndOffset {
                let slice = try log.read(
                    from: position, upTo: log.logEndOffset, maxBytes: remainingBytes,
                    minOneBatch: false)
                let start = position
                var batches = slice.batches
                while let header = try batches.next()?.header {
                    guard header.isControl else { return false }
                    position = header.nextOffset
                }
                guard position > start else { return false }
                remainingBytes -= slice.count
            }
            return true
        } catch {
            return false
        }
    }

    /// Returns `cutEnd`, rounded up to the end of a batch, because a log can be truncated only between batches. The end
    /// offset of a mirror's failover can be inside a batch if a transaction has committed a group offset there.
    private func endOfLastBatch(below cutEnd: Offset) throws(LogError) -> Offset {
        guard cutEnd > log.logStartOffset else { return cutEnd }
        var batches = try log.read(
            from: cutEnd - 1, upTo: log.logEndOffset, maxBytes: 1, minOneBatch: true
        ).batches
        guard let header = try batches.next()?.header, header.baseOffset < cutEnd else {
            return cutEnd
        }
        return header.nextOffset
    }

    /// Makes an elected replica of a mirrored topic the leader once its log ends at the offset that the failover or
    /// failback requires (the cut). If the log still has records beyond that offset, this method first sets them aside
    /// and truncates the log.
    package func truncateToCutAndLead() {
        guard role == .idle, assigned.leader == context.nodeID, !isOffline, !isWaitingToLead,
            !lifecycle.isPaused, let mirror
        else { return }
        guard hasRecordsBeyondCut else { return becomeLeader(assigned, isFromResponse: false) }
        do throws(LogError) {
            var end = Offset(mirror.cut.endOffset)
            if mirror.topic.phase == .stopping { end = try endOfLastBatch(below: end) }
            guard end < log.logEndOffset else {
                // No record has to be removed. Begin the failover's leader epoch, which shows that this log needs no
                // further truncation.
                try log.beginEpoch(assigned.leaderEpoch)
                return becomeLeader(assigned, isFromResponse: false)
            }
            let target = truncationTarget(removingFrom: end)
            let impact = impactOfRemovingCommitted(from: target)
            let removal = Removal(reason: .mirrorCut(end), impact: impact, offset: target)
            try setAside(removal) { [self] destination throws(LogError) in
                try log.truncate(
                    to: target, now: context.loop.wallTime, movingSegmentsTo: destination)
                setIdleRole(highWatermark: min(highWatermark, log.logEndOffset))
                try logTruncated()
            }
        } catch {
            storageFailed(error)
        }
    }
}
