package import Bytes
package import InternalRecords
package import LogDirectories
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

    /// Returns true if this replica must remove an *empty epoch* from the end of its leader epoch cache. An empty epoch
    /// is a leader epoch in which no record was written.
    ///
    /// A replica of a mirrored topic normally must remove the empty epoch. Otherwise, the log would reject the source
    /// cluster's batches if they have a lower epoch.
    ///
    /// The exception is a follower whose records have all been deleted. If the mirroring started while that follower
    /// was offline, the follower's log is outdated. The follower has no records left to compare, so it needs the empty
    /// epoch to detect this case.
    func mustDropEmptyEpoch(asLeader isLeader: Bool) -> Bool {
        let isPurged = log.logStartOffset > .zero && log.logStartOffset == log.logEndOffset
        return keepsSourceEpochs && (isLeader || !isPurged)
    }

    /// True if the log's latest leader epoch is older than the failover of the topic's cluster mirror. A failover can
    /// require replicas to truncate their logs, and such a log may not have been truncated yet.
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

    /// True if this log has records beyond its mirror's cut. This replica must truncate its log to the cut before it
    /// can become the leader.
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
        // The request writes the commit or abort marker of a local transaction, which ran in this cluster. A mirrored
        // log normally has only the source cluster's records and does not need the marker, so report success without
        // appending it.
        //
        // Return a retriable error instead if the partition may have records of the local transaction. There are two
        // such cases:
        //
        // - A failover is making the topic writable. Another replica may already have accepted produce requests.
        // - A failback is turning the topic into a mirror, but has not removed the locally produced records yet. If the
        //   failback is cancelled, these records stay and need the marker.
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
        // Call `appendedAsLeader` even if the append throws. On a full disk, the append can write some batches before
        // it fails.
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

    /// Returns the offset at which to truncate the log in order to remove the records from `offset` on.
    ///
    /// - For an ordinary log, the result is `offset` or the log start offset, whichever is higher.
    /// - For a log that is mirrored from another cluster, the result is normally `offset`, even below the log start
    ///   offset.
    ///
    /// There is one exception during a failback. Truncating a compacted log could remove the only remaining record of a
    /// key. If there is such a risk, this method returns an offset that empties the log, so that the mirror copies the
    /// whole log again.
    ///
    /// The exception also applies to the leader if a failover interrupts the failback. If that leader empties its log,
    /// the failover is reported as incomplete.
    func truncationTarget(removingFrom offset: Offset) -> Offset {
        guard let mirror else { return max(offset, log.logStartOffset) }
        // Check whether this replica is the leader of a partition whose failback was interrupted. An operator
        // interrupts a failback by starting a failover before the copy is complete.
        //
        // `stableOffset` is zero until the failback has copied the log, in order to hide all records from
        // `read_committed` consumers. A value of zero therefore shows that the failback has not finished.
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
        // The result is true in two cases:
        //
        // - This replica has compacted its own log beyond `offset`.
        // - The leader may have compacted beyond `offset` before this replica fetched the records. This case counts
        //   only if the truncation is part of a failback.
        //
        // A failback normally truncates in the phase `logTruncation`, but a replica that was down then truncates later.
        // So any truncation at or below `sharedEndOffset` also counts as part of a failback. That offset is the end of
        // the records that both clusters have in common.
        let mayBeFailback =
            mirror.topic.phase == .logTruncation || offset.rawValue <= mirror.cut.sharedEndOffset
        return log.cleanedUpTo > offset || mayBeFailback && mayHaveCopiedCompaction(beyond: offset)
    }

    /// Returns true if the leader may have compacted the records at or above `offset` before this replica fetched them.
    ///
    /// A Fetch response does not report how far the leader has compacted, so this method looks for two signs in the
    /// local log. Either sign is sufficient:
    ///
    /// - The log is known to be compacted at or above `offset`, for example because it has an offset gap there.
    /// - The topic is compacted, and the fetched batches have an offset gap anywhere in the log. The compaction that
    ///   left this gap may have reached `offset` too. This sign is ignored if the log has only transaction markers from
    ///   `offset` on.
    private func mayHaveCopiedCompaction(beyond offset: Offset) -> Bool {
        log.isCompacted(from: offset)
            || settings.cleaning != nil && log.copiedGapEnd > log.logStartOffset
                && !log.hasOnlyMarkers(from: offset)
    }

    /// Classifies the data loss of a truncation that removes committed batches from `offset` on.
    ///
    /// - Returns: `.noLoss` if the topic is mirrored from another cluster and the truncation removes only transaction
    ///   markers. Such a truncation happens in a switch. Otherwise the result is `.committed`, which means that
    ///   committed data is lost.
    func impactOfRemovingCommitted(from offset: Offset) -> SetAsideImpact {
        (isMirrored || precedesFailover) && log.hasOnlyMarkers(from: offset) ? .noLoss : .committed
    }

    /// Starts to lead a mirrored partition after the controller has elected this replica.
    ///
    /// After a failover or a failback, the log may have to end at the cut. If the log has records beyond the cut, this
    /// method first sets them aside and truncates the log.
    package func truncateToCutAndLead() {
        guard role == .idle, assigned.leader == context.nodeID, !isOffline, !isWaitingToLead,
            !isPaused, let mirror
        else { return }
        guard hasRecordsBeyondCut else { return becomeLeader(assigned, isFromResponse: false) }
        do throws(LogError) {
            var end = Offset(mirror.cut.endOffset)
            if mirror.topic.phase == .stopping { end = try log.endOfLastBatch(below: end) }
            guard end < log.logEndOffset else {
                // The cut lies inside the log's last batch. That batch is kept whole, so there is nothing to truncate.
                //
                // However, this replica cannot become the leader while `hasRecordsBeyondCut` is true. Start the current
                // leader epoch in the log, which makes that property false.
                try log.beginEpoch(assigned.leaderEpoch)
                return becomeLeader(assigned, isFromResponse: false)
            }
            let target = truncationTarget(removingFrom: end)
            let impact = impactOfRemovingCommitted(from: target)
            let removal = Removal(reason: .mirrorCut(end), impact: impact, offset: target)
            try setAside(removal) { [self] destination throws(LogError) in
                try truncateLog(to: target, movingSegmentsTo: destination)
            }
        } catch {
            storageFailed(error)
        }
    }
}

extension PartitionLog {
    /// Returns true if the log has only transaction markers from `offset` on. Returns false if these batches cannot be
    /// read, or if they are larger than 1 MiB.
    package func hasOnlyMarkers(from offset: Offset) -> Bool {
        var (position, remainingBytes) = (offset, 1 << 20)
        do throws(LogError) {
            while position < logEndOffset {
                let slice = try read(
                    from: position, upTo: logEndOffset, maxBytes: remainingBytes,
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
    /// - Parameter cutEnd: The end offset of the cut. A cut sometimes ends at a consumer group's committed offset, so
    ///   the offset can lie inside a batch.
    fileprivate func endOfLastBatch(below cutEnd: Offset) throws(LogError) -> Offset {
        guard cutEnd > logStartOffset else { return cutEnd }
        var batches = try read(
            from: cutEnd - 1, upTo: logEndOffset, maxBytes: 1, minOneBatch: true
        ).batches
        guard let header = try batches.next()?.header, header.baseOffset < cutEnd else {
            return cutEnd
        }
        return header.nextOffset
    }
}
