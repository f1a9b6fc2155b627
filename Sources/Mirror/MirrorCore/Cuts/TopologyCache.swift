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
    /// The interval between two Metadata requests to a single source broker grows by this time for each partition of
    /// the source cluster.
    private static let pollIntervalPerPartition = Duration.milliseconds(5)
    /// The mirror confirms its cached metadata by sending Metadata requests to all source brokers. The interval between
    /// two confirmations grows by this time for each source partition, up to `confirmationIntervalMax`.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The source cluster's high watermarks, which the mirror read just before all source brokers returned
        /// `topology`.
        let highWatermarks: [TopicPartition: Offset]
        let time: Instant
        /// The consumer group offsets that the mirror fetched from the group coordinators just before it confirmed
        /// `topology` with all source brokers. The value is nil if the mirror reads the group offsets from
        /// `__consumer_offsets` instead.
        let fetchedOffsets: [GroupPartition: GroupOffset]?
    }

    private let settings: MirrorSettings
    private var confirmation: Confirmation?
    /// The time of the last Metadata response from the source cluster, or nil if the metadata must be requested again.
    private var readTime: Instant?
    /// The number of all partitions of the source, including the partitions that are not mirrored.
    private var partitionCount = 0

    package init(_ settings: MirrorSettings) { self.settings = settings }

    /// The source cluster's high watermarks, which the mirror read just before it last verified that all source brokers
    /// return the same metadata. The value is nil if the cached metadata has not been verified in that way.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if the mirror can use the consumer group offsets of `attempt` without requesting the metadata from
    /// all source brokers again.
    ///
    /// The result is false if the offsets that were fetched from the group coordinators have changed. A transaction may
    /// have committed the new offsets, which an OffsetFetch response does not show. That transaction may also have
    /// written to a new partition that the cached metadata lacks.
    package func covers(_ attempt: CutAttempt) -> Bool {
        attempt.fetchedOffsets == nil || attempt.fetchedOffsets == confirmation?.fetchedOffsets
    }

    package func isPollDue(now: Instant) -> Bool {
        let interval = min(Self.pollIntervalPerPartition * partitionCount, settings.refreshInterval)
        return readTime.map { now - $0 >= interval } ?? true
    }

    /// Returns the cached partitions and leaders on which all source brokers have agreed, or nil if the mirror's
    /// coordinator must send a Metadata request.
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

    /// Caches `topology` as confirmed by all source brokers. The brokers must have returned `topology` after `attempt`
    /// had read its last high watermarks.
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

    /// Returns the interval between two searches for a failover cut. `start` is the time at which the previous search
    /// began. If that search has requested the metadata from all source brokers, the interval grows with the number of
    /// source partitions, unless the operator has set `mirror.cut.interval.ms`.
    package func cutInterval(afterRoundAt start: Instant) -> Duration {
        guard !settings.isCutIntervalSet, let confirmation, confirmation.time >= start else {
            return settings.cutInterval
        }
        let scaled = Self.confirmationIntervalPerPartition * partitionCount
        return max(settings.cutInterval, min(scaled, Self.confirmationIntervalMax))
    }
}
