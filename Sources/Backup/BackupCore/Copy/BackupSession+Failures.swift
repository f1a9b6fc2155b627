package import Model

/// The handling of partitions that the backup cannot read (docs/design/backup.md). A short failure only delays the next
/// restore point. After a timeout, the backup takes the restore point without reading the partition, and lists the
/// partition as unread.
extension BackupSession {
    /// The partitions that the backup reads for the next restore point, in ascending order. The list omits the
    /// partitions that were left out as unreadable.
    package var includedPartitions: [TopicPartition] {
        leftOut.isEmpty ? partitions : partitions.filter { !leftOut.contains($0) }
    }

    /// Begins a copy pass, which fetches every log up to its high watermark. The pass also retries the partitions that
    /// were left out as unreadable.
    package mutating func beginPass() { leftOut = [] }

    /// Handles the partitions' current high watermarks. The backup will fetch each log up to its high watermark.
    ///
    /// This method records which partitions are still empty. It also schedules extra fetches, which check that the
    /// leaders still have the batches that were backed up earlier.
    package mutating func receive(
        highWatermarks: [TopicPartition: Offset], in topology: ClusterTopology, now: Timestamp
    ) {
        for partition in partitions {
            let earlier = trackers[partition]?.emptyLog
            trackers[partition]?.emptyLog = topology.partitions[partition].flatMap { found in
                guard let end = highWatermarks[partition] else {
                    return earlier?.updated(with: found, now: now)
                }
                return end == .zero ? EmptyLog(at: now, leaderEpoch: found.leaderEpoch) : nil
            }
        }
        planChecks(highWatermarks: highWatermarks, now: now)
    }

    /// The partitions that have never had a record according to their leaders, in ascending order. The list covers only
    /// the partitions that the next restore point will include.
    package var emptyPartitions: [TopicPartition] {
        includedPartitions.filter { trackers[$0]?.emptyLog != nil }
    }

    /// Updates which partitions are still empty. Between restore points, the backup polls the leaders of
    /// `emptyPartitions`, and passes the reported high watermarks in `ends`. A partition whose high watermark is above
    /// 0 no longer counts as empty.
    package mutating func receive(watched ends: [TopicPartition: Offset], now: Timestamp) {
        for (partition, end) in ends {
            trackers[partition]?.emptyLog?.time = now
            if end != .zero { trackers[partition]?.emptyLog = nil }
        }
    }

    /// Records that the backup could not read the partitions in `failed`. Once every partition in `failed` has been
    /// unreadable for at least `timeout`, this method excludes these partitions from the next restore point. The
    /// exclusion happens only if at least one other partition remains in the restore point.
    ///
    /// - Returns: True if partitions were excluded. The backup can then try again to take the restore point.
    package mutating func leaveOut(_ failed: [TopicPartition], now: Instant, timeout: Duration)
        -> Bool
    {
        var isOverdue = true
        for partition in failed {
            let since = trackers[partition]?.failingSince ?? now
            trackers[partition]?.failingSince = since
            isOverdue = isOverdue && now - since >= timeout
        }
        let extended = leftOut.union(failed)
        guard isOverdue, extended.count > leftOut.count, extended.count < partitions.count else {
            return false
        }
        leftOut = extended
        return true
    }

    /// Returns the partitions in which a producer has an open transaction.
    package func partitions(withOpenTransactionOf producer: ProducerID) -> [TopicPartition] {
        includedPartitions.filter {
            trackers[$0]?.progress.openTransactions.contains { $0.producerID == producer } == true
        }
    }

    /// Records in `state.unreadPartitions` which partitions the backup could not read for the new restore point, and
    /// when the backup last read each of these partitions.
    mutating func recordUnreadPartitions() {
        state.unreadPartitions = [:]
        for partition in includedPartitions { trackers[partition]?.failingSince = nil }
        guard !leftOut.isEmpty else { return }
        let known = Set(previousPoint?.state.logs.values.map(\.partition) ?? [])
        for partition in leftOut {
            let earlier = previousPoint?.state.unreadPartitions[partition]
            let wasRead = known.contains(partition) || logIDs[partition] == nil
            let last = wasRead ? previousPoint : nil
            state.unreadPartitions[partition] = UnreadPartition(
                lastReadTime: earlier?.lastReadTime ?? last?.time ?? .none,
                lastReadChain: earlier?.lastReadChain ?? last?.chain ?? -1,
                wasEmpty: trackers[partition]?.emptyLog?.isOffline == true)
        }
    }

    /// Returns the committed offsets of the groups whose partition of `__consumer_offsets` could not be read. These
    /// offsets come from the previous restore point.
    func offsetsOfUnreadGroups() -> [GroupPartition: GroupOffset] {
        let count = trackers.count - logIDs.count
        guard !leftOut.isEmpty, count > 0, let previousPoint else { return [:] }
        return previousPoint.state.groupOffsets.filter {
            let index = CoordinatorPartitioner.partition(of: $0.key.group, among: count)
            return leftOut.contains(TopicPartition(TopicSelection.offsetsTopic, index))
        }
    }
}
