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

/// The mirroring state of one partition whose topic is copied from another cluster (decision 0380).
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

    /// Returns true if this replica must remove the latest epoch from its leader epoch cache when that epoch has no
    /// records. In a mirrored log, such an epoch would make the log reject the source cluster's batches, which have
    /// lower epochs.
    ///
    /// The exception is a follower whose records have all been deleted. This follower may have missed a failback, which
    /// turned the local topic into a mirror of the other cluster's topic. The follower keeps the epoch, because nothing
    /// else shows that its log dates from before the failback.
    func mustDropEmptyEpoch(asLeader isLeader: Bool) -> Bool {
        let isPurged = log.logStartOffset > .zero && log.logStartOffset == log.logEndOffset
        return keepsSourceEpochs && (isLeader || !isPurged)
    }

    /// True if the log's latest leader epoch is older than the failover of the mirrored topic. A failover truncates the
    /// topic's logs, and such a log may not have been truncated yet.
    private var precedesFailover: Bool {
        mirror.map { (log.latestEpoch ?? .none).rawValue < $0.topic.failoverEpoch } ?? false
    }

    /// The last stable offset. `read_committed` consumers, compaction and uploads to tiered storage stop at this
    /// offset.
    ///
    /// In a mirrored topic, this offset also stays before any record that a failover could still remove or abort.
    package var lastStableOffset: Offset {
        let stable = log.lastStableOffset(highWatermark: highWatermark)
        guard let mirror, isMirrored || precedesFailover else { return stable }
        return min(stable, max(Offset(mirror.cut.stableOffset), log.earliestOffset))
    }

    /// True if a failover or failback of the cluster mirror still has to remove records from the end of this log. The
    /// replica must truncate its log to `mirror.cut.endOffset` before it can become the leader.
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
        // The request writes a transaction marker for a local transaction. A mirrored log normally has no records of
        // local transactions, so acknowledge the marker without appending it. In two cases, the log may have such
        // records, so return a retriable error instead:
        // - A failover is in progress. Another replica may already have accepted records of the transaction.
        // - A failback is in progress, and has not yet removed the locally produced records. If the failback is
        //   cancelled, these records stay, and their transaction needs the marker.
        return topic.phase == .stopping || mirror.cut.keepsOwnRecords
            ? .rejected(.failure(.notLeaderOrFollower))
            : .appended(ProducePartitionResult(), requiredOffset: .zero)
    }

    /// The reason why the leader cannot append batches from the source cluster at present, or nil if the leader can
    /// append them.
    package var mirrorAppendObstacle: String? {
        // A failover appends only transaction markers. If the disk is full, these markers may use the reserved disk
        // space.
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
    /// Normally the result is `offset` or the log start offset, whichever is higher. A failback (mirroring back into
    /// the former source cluster) removes the records that only this cluster has, and has two special cases:
    ///
    /// - `offset` is below the log start offset. The result is still `offset`, because the source cluster has different
    ///   records from there on.
    /// - Compaction may have deleted a record below `offset` because a record at or after `offset` has the same key.
    ///   Truncating at `offset` would lose that key. The result is then low enough to empty the log, and the mirror
    ///   copies the log again in the phase `logTruncation`.
    ///
    /// If a failover interrupts the failback, a newly elected leader also empties its log in the second case. The
    /// failover is then reported as incomplete.
    func truncationTarget(removingFrom offset: Offset) -> Offset {
        guard let mirror else { return max(offset, log.logStartOffset) }
        // A failback mirrors a topic back into its former source cluster. The failback first resets `stableOffset` to
        // zero. The mirror sets the value again when it stores the offsets for the next failover. A zero therefore
        // means that the failback has not finished.
        let isInterruptedFailback = follower == nil && mirror.cut.stableOffset == 0
        if mirror.topic.phase == .logTruncation || isInterruptedFailback,
            mayLackSharedRecords(below: offset)
        {
            return min(offset, log.logStartOffset)
        }
        return isMirrored || precedesFailover ? offset : max(offset, log.logStartOffset)
    }

    /// Returns true if truncating the log at `offset` could lose a key because of compaction. Compaction may have
    /// removed the key's record below `offset` in favor of a newer record at or above `offset`. The truncation would
    /// remove the newer record too.
    func mayLackSharedRecords(below offset: Offset) -> Bool {
        guard let mirror else { return false }
        // A replica that has fetched from an already compacted log can only detect that compaction by its offset gaps.
        // These gaps matter only in a failback (mirroring back into the former source cluster). Otherwise, the gaps
        // were copied from the source cluster and do not affect the records below `offset`.
        //
        // A failback normally truncates the log in the phase `logTruncation`. A replica that was down during that phase
        // truncates later, and the comparison with `sharedEndOffset` detects this case.
        let mayBeFailback =
            mirror.topic.phase == .logTruncation || offset.rawValue <= mirror.cut.sharedEndOffset
        return log.cleanedUpTo > offset || mayBeFailback && mayHaveCopiedCompaction(beyond: offset)
    }

    /// Returns true if this replica may have fetched its records from a log that was already compacted beyond `offset`.
    ///
    /// A Fetch response does not show how far the sender's log is compacted, so this method looks for offset gaps:
    ///
    /// - A gap at or above `offset` always makes the result true.
    /// - A gap in the fetched records below `offset` makes the result true if this log has anything other than
    ///   transaction markers from `offset` on.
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

    /// Rounds `cutEnd` up to the end of a batch, because a log can be truncated only between batches.
    ///
    /// `cutEnd` is the offset at which a mirror's failover should truncate the log. The mirror can derive this offset
    /// from a consumer group offset that a transaction has committed, and a group offset can point into the middle of a
    /// batch.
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
                // No record has to be removed, but `hasRecordsBeyondCut` still prevents the replica from leading. That
                // property is true because the log's latest leader epoch is from before the failover. Start the current
                // leader epoch in the log, which makes the property false.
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
