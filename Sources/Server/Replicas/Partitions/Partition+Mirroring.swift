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

/// The operations on a replica of a topic that is mirrored from another cluster. The module `Mirroring` calls them.
extension Partition {
    /// True if clients cannot write to the partition, because it is a copy of another cluster's partition.
    package var isMirrored: Bool { mirror.map { $0.topic.phase != .stopped } ?? false }

    /// True if the log is mirrored and has not failed over, so that it contains only the source cluster's leader
    /// epochs. The local leader does not add its own epoch to such a log.
    var keepsSourceEpochs: Bool { mirror.map { !$0.topic.phase.isDetached } ?? false }

    /// Returns true if this replica must remove its latest leader epoch from the leader epoch cache when that epoch has
    /// no records. A mirrored log needs this removal, because it would otherwise reject the source cluster's batches,
    /// which have lower epochs.
    ///
    /// The exception is a follower whose records have all been deleted. Such a follower may have missed a failback,
    /// which makes a former source topic a mirror. With no records left, only the cached epoch can reveal that case.
    func mustDropEmptyEpoch(asLeader isLeader: Bool) -> Bool {
        let isPurged = log.logStartOffset > .zero && log.logStartOffset == log.logEndOffset
        return keepsSourceEpochs && (isLeader || !isPurged)
    }

    /// True if the log's latest leader epoch is lower than the leader epoch in which the mirrored topic failed over.
    /// The log may then still have records that the failover removes.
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
    /// (the cut). The replica must perform that truncation before it can become the leader.
    package var hasRecordsBeyondCut: Bool {
        guard let mirror, log.logEndOffset.rawValue > mirror.cut.endOffset else { return false }
        return mirror.topic.phase == .logTruncation
            || mirror.topic.phase == .stopping && precedesFailover
    }

    /// Returns the log's largest leader epoch at or below `epoch`, and the end offset of that epoch.
    ///
    /// A mirrored log contains only the source cluster's epochs, and not the local leader's current epoch. If `epoch`
    /// is above the last epoch of such a log, the result is therefore that last epoch with the log end offset.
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

    /// Returns the result of an attempt to write to a read-only mirrored topic. Nothing is appended in that case.
    /// Returns nil if the topic is writable and the append may proceed.
    func mirrorOutcome(of part: PartitionProduceRequest) -> AppendOutcome? {
        guard let mirror, case let topic = mirror.topic, topic.phase != .stopped else { return nil }
        guard part.end != nil else {
            let message =
                "Topic \(name.topic) is a read-only copy in mirror \(topic.mirrorName). Write to the "
                + "source cluster, or fail over with martlet cluster-mirrors --stop."
            return .rejected(.failure(.policyViolation, message))
        }
        // The request writes a transaction marker. This cluster's transactions have no records in a mirrored log, so
        // the marker is normally acknowledged and dropped. Two cases return a retriable error instead:
        // - A failover is in progress. Another replica may already have accepted records of the marker's transaction.
        // - A failback has not yet removed the records that were produced in this cluster. If the failback is
        //   cancelled, these records stay, and the marker must end their transaction.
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
    /// Normally the result is `offset`, but at least the log start offset. A failback of a mirrored topic removes the
    /// records that only this cluster has (divergent records). The failback needs a different result in two cases:
    ///
    /// - Compaction may have removed earlier records because divergent records have the same keys
    ///   (`mayLackSharedRecords`). In the mirror phase `logTruncation`, the whole log is then removed and copied again.
    /// - The log start offset may be above `offset`. The truncation then lowers the log start offset, because the
    ///   source cluster has different records at these offsets.
    ///
    /// The first case also applies to a newly elected leader if a failover has interrupted the failback. That leader
    /// removes its whole log, so that the failover is reported as incomplete.
    func truncationTarget(removingFrom offset: Offset) -> Offset {
        guard let mirror else { return max(offset, log.logStartOffset) }
        // `stableOffset` is the offset at which a future failover would truncate the log. A failback resets this offset
        // to zero until the mirror stores a new value. Zero therefore means that the failback is unfinished.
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
        // Only a failback (mirroring back into the former source cluster) treats an offset gap above `offset` as a sign
        // that compaction has removed earlier records. In any other truncation, the gap was copied from the source
        // cluster and affects no earlier record. A failback normally truncates in the phase `logTruncation`. A replica
        // that was down during that phase truncates when it restarts.
        let mayBeFailback =
            mirror.topic.phase == .logTruncation || offset.rawValue <= mirror.cut.sharedEndOffset
        return log.cleanedUpTo > offset || mayBeFailback && mayHaveCopiedCompaction(beyond: offset)
    }

    /// Returns true if this replica may have fetched its records from a log that was already compacted beyond `offset`.
    ///
    /// A Fetch response does not show how far the sender's log is compacted, so any offset gap in the fetched records
    /// counts as evidence. If this log has only transaction markers from `offset` on, the gaps below `offset` are
    /// ignored.
    private func mayHaveCopiedCompaction(beyond offset: Offset) -> Bool {
        log.isCompacted(from: offset)
            || settings.cleaning != nil && log.copiedGapEnd > log.logStartOffset
                && !hasOnlyMarkers(from: offset)
    }

    /// Returns whether removing the committed batches from `offset` on counts as data loss.
    ///
    /// The removal does not count as data loss if a cluster mirror removes only transaction markers. For example, a
    /// planned failover (`--switch`) removes only the markers of empty transactions.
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

    /// Returns `cutEnd` rounded up to the end of a batch, because a log can be truncated only between batches. `cutEnd`
    /// is the offset at which a mirror's failover truncates the log. It can lie inside a batch if a transaction has
    /// committed a group offset that points into that batch.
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

    /// Makes an elected replica of a mirrored topic the leader. A failover or a failback can require the log to end at
    /// a given offset (the cut). If the log has records beyond that offset, this method first copies them to the
    /// set-aside store and truncates the log.
    package func truncateToCutAndLead() {
        guard role == .idle, assigned.leader == context.nodeID, !isOffline, !isWaitingToLead,
            !lifecycle.isPaused, let mirror
        else { return }
        guard hasRecordsBeyondCut else { return becomeLeader(assigned, isFromResponse: false) }
        do throws(LogError) {
            var end = Offset(mirror.cut.endOffset)
            if mirror.topic.phase == .stopping { end = try endOfLastBatch(below: end) }
            guard end < log.logEndOffset else {
                // No record has to be removed, but `hasRecordsBeyondCut` would still request a truncation. It does so
                // while the log's latest leader epoch is older than the failover. Add the current leader epoch to the
                // log, so that `hasRecordsBeyondCut` becomes false.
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
