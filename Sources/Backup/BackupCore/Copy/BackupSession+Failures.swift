package import Model

/// The handling of partitions that cannot be read (docs/design/backup.md). A short failure only delays the next restore
/// point. After a timeout, the session leaves the partition out of the search for a cut, and the point records that
/// fact.
extension BackupSession {
    /// The partitions that the current round reads, in ascending order.
    package var includedPartitions: [TopicPartition] {
        leftOut.isEmpty ? partitions : partitions.filter { !leftOut.contains($0) }
    }

    /// Begins a copy pass, which tries to read every partition again.
    package mutating func beginPass() { leftOut = [] }

    /// Receives the high watermarks up to which a copy pass fetches the logs.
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

    /// The partitions of the current round that have never had a record according to their leaders, in ascending order.
    package var emptyPartitions: [TopicPartition] {
        includedPartitions.filter { trackers[$0]?.emptyLog != nil }
    }

    /// Receives the high watermarks that the leaders of `emptyPartitions` have reported between two rounds.
    package mutating func receive(watched ends: [TopicPartition: Offset], now: Timestamp) {
        for (partition, end) in ends {
            trackers[partition]?.emptyLog?.time = now
            if end != .zero { trackers[partition]?.emptyLog = nil }
        }
    }

    /// Records that partitions cannot be read. Leaves these partitions out of the current round if each has been
    /// failing for `timeout`, and if other partitions remain.
    ///
    /// - Returns: True if the round can continue with a new attempt.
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
            trackers[$0]?.progress.openRuns.contains { $0.producerID == producer } == true
        }
    }

    /// Stores the partitions that the round has left out in the state of the new point.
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

    /// Returns the previous point's offsets of the groups whose partition of `__consumer_offsets` was left out.
    func offsetsOfUnreadGroups() -> [GroupPartition: GroupOffset] {
        let count = trackers.count - logIDs.count
        guard !leftOut.isEmpty, count > 0, let previousPoint else { return [:] }
        return previousPoint.state.groupOffsets.filter {
            let index = CoordinatorPartitioner.partition(of: $0.key.group, among: count)
            return leftOut.contains(TopicPartition(TopicSelection.offsetsTopic, index))
        }
    }
}
