package import BackupCore
package import Model

/// A mirror's cache of the source cluster's partitions and leaders, and the schedule of the mirror's Metadata requests
/// (decision 0520). A *poll* requests the metadata from one source broker. A *confirmation* requests the metadata from
/// all source brokers, and succeeds if all of them return the same partitions and leaders.
///
/// A Metadata response lists all partitions of the source cluster, so the mirror's coordinator reuses the confirmed
/// metadata between two polls. `CutAttempt.needsConfirmation` decides whether new failover offsets need a new
/// confirmation.
package struct TopologyCache {
    /// The time that each partition of the source cluster adds to the interval between two polls.
    private static let pollIntervalPerPartition = Duration.milliseconds(5)
    /// The time that each partition of the source cluster adds to the interval between two confirmations, and the limit
    /// of that interval.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The source cluster's high watermarks, as last read before all its brokers returned `topology`.
        let highWatermarks: [TopicPartition: Offset]
        let time: Instant
        /// The consumer group offsets that the mirror had fetched from the group coordinators before this confirmation,
        /// or nil if the mirror reads `__consumer_offsets` instead.
        let fetchedOffsets: [GroupPartition: GroupOffset]?
    }

    private let settings: MirrorSettings
    private var confirmation: Confirmation?
    /// The time of the last Metadata response from the source cluster, or nil if the metadata must be requested again.
    private var readTime: Instant?
    /// The number of all partitions of the source, including the partitions that are not mirrored.
    private var partitionCount = 0

    package init(_ settings: MirrorSettings) { self.settings = settings }

    /// The source cluster's high watermarks from just before all its brokers last returned the same metadata, or nil if
    /// the cached metadata is not confirmed.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if the consumer group offsets of `attempt` need no new confirmation of the source's metadata.
    ///
    /// Group offsets from the group coordinators do not show whether a transaction has committed them. After these
    /// offsets have changed, such a transaction may have written its output to a partition that the topology lacks.
    package func covers(_ attempt: CutAttempt) -> Bool {
        attempt.fetchedOffsets == nil || attempt.fetchedOffsets == confirmation?.fetchedOffsets
    }

    package func isPollDue(now: Instant) -> Bool {
        let interval = min(Self.pollIntervalPerPartition * partitionCount, settings.refreshInterval)
        return readTime.map { now - $0 >= interval } ?? true
    }

    /// Returns the confirmed partitions and leaders, or nil if the coordinator must send a Metadata request.
    package func topology(now: Instant) -> ClusterTopology? {
        isPollDue(now: now) ? nil : confirmation?.topology
    }

    /// Records the partitions and leaders that one source broker has returned.
    package mutating func recordPoll(
        _ topology: ClusterTopology, partitionCount: Int, now: Instant
    ) {
        if confirmation?.topology != topology { confirmation = nil }
        (readTime, self.partitionCount) = (now, partitionCount)
    }

    /// Records that all source brokers have returned `topology` after `attempt` had last read the high watermarks.
    package mutating func recordConfirmation(
        of topology: ClusterTopology, after attempt: CutAttempt, now: Instant
    ) {
        confirmation = Confirmation(
            topology: topology, highWatermarks: attempt.readings.last?.highWatermarks ?? [:],
            time: now, fetchedOffsets: attempt.fetchedOffsets)
        readTime = now
    }

    /// Discards the cached metadata, so that the coordinator requests and confirms the metadata again.
    package mutating func invalidate() { (confirmation, readTime) = (nil, nil) }

    /// Returns the interval between the coordinator's computation of failover offsets that began at `start` and its
    /// next computation. If that computation has requested the metadata from all source brokers, the interval grows
    /// with the number of source partitions, unless the operator has set `mirror.cut.interval.ms`.
    package func cutInterval(afterRoundAt start: Instant) -> Duration {
        guard !settings.isCutIntervalSet, let confirmation, confirmation.time >= start else {
            return settings.cutInterval
        }
        let scaled = Self.confirmationIntervalPerPartition * partitionCount
        return max(settings.cutInterval, min(scaled, Self.confirmationIntervalMax))
    }
}
