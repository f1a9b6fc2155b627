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

    /// Returns nil for a partition that was added after the topic's failover.
    package init?(_ topic: MirroredTopicState?, partition: Int32) {
        guard let topic, partition < topic.partitions.count else { return nil }
        (self.topic, cut) = (topic, topic.partitions[Int(partition)])
    }
}

/// The rules for a replica of a mirrored topic. The module `Mirroring` drives these operations.
extension Partition {
    /// True if clients cannot write to the partition, because it is a copy of another cluster's partition.
    package var isMirrored: Bool { mirror.map { $0.topic.phase != .stopped } ?? false }

    /// True if the log has only the source's leader epochs. A leader then does not add its own epoch to the log.
    var keepsSourceEpochs: Bool { mirror.map { !$0.topic.phase.isDetached } ?? false }

    /// Returns true if the log must drop a leader epoch that has no records, because the log would otherwise reject the
    /// source's batches, which have lower epochs. A follower whose records have all been deleted keeps its epoch,
    /// because only that epoch can reveal that the follower has missed a failback.
    func mustDropEmptyEpoch(asLeader isLeader: Bool) -> Bool {
        let isPurged = log.logStartOffset > .zero && log.logStartOffset == log.logEndOffset
        return keepsSourceEpochs && (isLeader || !isPurged)
    }

    /// True if the log has not reached the leader epoch of its topic's failover. The log may then still have records
    /// that the failover removes.
    private var precedesFailover: Bool {
        mirror.map { (log.latestEpoch ?? .none).rawValue < $0.topic.failoverEpoch } ?? false
    }

    /// The limit for `read_committed` consumers, compaction and uploads. In a mirrored topic, this offset excludes
    /// every record that a failover would remove or abort.
    package var lastStableOffset: Offset {
        let stable = log.lastStableOffset(highWatermark: highWatermark)
        guard let mirror, isMirrored || precedesFailover else { return stable }
        return min(stable, max(Offset(mirror.cut.stableOffset), log.earliestOffset))
    }

    /// True if the replica must compare its log with the mirror's cut before it can lead.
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

    /// Applies a new state of the mirror, and wakes the consumers that wait for the next cut.
    package func apply(_ mirror: PartitionMirrorState?) {
        self.mirror = mirror
        fetchWatches.recordChange()
        fetchWatches.fireForHighWatermark()
        for sharePartition in sharePartitions { sharePartition.logAdvanced() }
    }

    /// Returns the result of a write to a mirrored topic, or nil if the write may proceed.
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

    /// The reason why the leader cannot append batches of the mirror at present, or nil if the leader can append.
    package var mirrorAppendObstacle: String? {
        // A failover appends only transaction markers, which may use the disk reserve.
        guard hasSpaceAsLeader(isTransactionMarker: mirror?.topic.phase == .stopping) else {
            return "The log directory \(directory.path) is full."
        }
        if areAppendsBlocked { return "The log is being truncated or moved." }
        return replicaManager.descriptors.mayOpenFiles()
            ? nil : "The broker has too many open files."
    }

    /// Appends batches as the leader, without changing their offsets and leader epochs.
    package func appendMirrored(_ batches: SharedBytes, recordCount: Int) throws(LogError) {
        // Report the append even if it throws, because a full disk can fail the append after it wrote some batches.
        defer { appendedAsLeader(bytes: batches.count, records: recordCount) }
        _ = try log.append(replicated: batches, now: context.loop.wallTime)
    }

    /// True if enough replicas are in sync, and each of them durably has exactly this leader's log.
    package var isLogEqualInISR: Bool {
        guard let leader, leader.hasEnoughInSync, leader.highWatermark == log.logEndOffset,
            !hasUnsyncedTruncation
        else { return false }
        return leader.replicas.allSatisfy {
            $0 == leader.id || !leader.mayBeElected($0)
                || leader.acknowledgedEnd(of: $0) == log.logEndOffset
        }
    }

    /// Returns the offset to which the log is truncated if its records from `offset` on must be removed.
    ///
    /// A failback also undoes the compaction and the deletions that the divergent records have caused. While the
    /// mirror's committed state is in the phase `logTruncation`, the whole log is therefore removed if it
    /// `mayLackSharedRecords`, and the mirror copies the log from the source again. The log start offset decreases if
    /// it is above `offset`, because the source has other records at these offsets.
    func truncationTarget(removingFrom offset: Offset) -> Offset {
        guard let mirror else { return max(offset, log.logStartOffset) }
        let isCompacted = mayLackSharedRecords(below: offset)
        if isCompacted, mirror.topic.phase == .logTruncation || follower == nil {
            return min(offset, log.logStartOffset)
        }
        return isMirrored || precedesFailover ? offset : max(offset, log.logStartOffset)
    }

    /// Returns true if a record from `offset` on, which a cluster mirror removes, may have replaced an earlier record
    /// with the same key in a compaction.
    func mayLackSharedRecords(below offset: Offset) -> Bool {
        guard let mirror else { return false }
        // A replica that was absent during the phase `logTruncation` removes its divergent records when it returns. In
        // any other truncation, an offset gap beyond `offset` was copied from the source and affects no earlier record.
        let mayBeFailback =
            mirror.topic.phase == .logTruncation || offset.rawValue <= mirror.cut.sharedEndOffset
        return log.cleanedUpTo > offset || mayBeFailback && mayHaveCopiedCompaction(beyond: offset)
    }

    /// Returns true if the log may have been copied from a replica whose compaction had passed `offset`. The copy does
    /// not show up to which offset that replica had compacted its log. If data batches follow `offset`, any copied
    /// offset gap therefore counts as a sign of such a compaction.
    private func mayHaveCopiedCompaction(beyond offset: Offset) -> Bool {
        log.isCompacted(from: offset)
            || settings.cleaning != nil && log.copiedGapEnd > log.logStartOffset
                && !hasOnlyMarkers(from: offset)
    }

    /// Returns the impact of removing the committed batches from `offset` on. The switch of a cluster mirror removes
    /// only the markers of transactions that have no records, and therefore loses no data.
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

    /// Returns the end of the batch that contains the last offset of the cut. A cut ends inside a batch if a
    /// transaction has committed a group offset there, and a log can end only after a whole batch.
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

    /// Continues the election of a replica that could not become the leader because it had records beyond the mirror's
    /// cut. If such records remain, this method sets them aside. Otherwise the replica becomes the leader.
    package func truncateToCutAndLead() {
        guard role == .idle, assigned.leader == context.nodeID, !isOffline, !isWaitingToLead,
            !lifecycle.isPaused, let mirror
        else { return }
        guard hasRecordsBeyondCut else { return becomeLeader(assigned, isFromResponse: false) }
        do throws(LogError) {
            var end = Offset(mirror.cut.endOffset)
            if mirror.topic.phase == .stopping { end = try endOfLastBatch(below: end) }
            guard end < log.logEndOffset else {
                // The failover epoch marks the log as truncated.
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
