package import BackupCore
package import Model

/// A mirror's cache of the source cluster's partitions and leaders. The cache also schedules the mirror's Metadata
/// requests (decision 0520), which are of two kinds:
/// - A *poll* requests the metadata from one source broker.
/// - A *confirmation* requests the metadata from all source brokers. It succeeds if all of them return the same
///   partitions and leaders.
///
/// A Metadata response is large, because it lists all partitions of the source cluster. The mirror's coordinator
/// therefore reuses the confirmed metadata between two polls. `CutAttempt.needsConfirmation` decides when the metadata
/// must be confirmed again.
package struct TopologyCache {
    /// Determines how often the mirror polls the source cluster with a Metadata request. The poll interval is this
    /// duration multiplied by the number of source partitions, but at most `MirrorSettings.refreshInterval`.
    private static let pollIntervalPerPartition = Duration.milliseconds(5)
    /// Slows down the mirror if the source cluster has many partitions, because Metadata responses are then large.
    ///
    /// The mirror periodically searches for new failover offsets. If a search had to request the metadata from all
    /// source brokers, the interval until the next search can grow to this duration multiplied by the number of source
    /// partitions, up to `confirmationIntervalMax`. See `cutInterval(afterRoundAt:)`.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The source cluster's high watermarks, which the mirror read just before it verified that all source brokers
        /// return the same metadata.
        let highWatermarks: [TopicPartition: Offset]
        let time: Instant
        /// The source cluster's consumer group offsets. The mirror fetched these offsets from the group coordinators
        /// just before it verified `topology` with all source brokers. The value is nil if the mirror reads group
        /// offsets from `__consumer_offsets` instead.
        let fetchedOffsets: [GroupPartition: GroupOffset]?
    }

    private let settings: MirrorSettings
    private var confirmation: Confirmation?
    /// The time of the last Metadata response from the source cluster, or nil if the metadata must be requested again.
    private var readTime: Instant?
    /// The number of all partitions of the source, including the partitions that are not mirrored.
    private var partitionCount = 0

    package init(_ settings: MirrorSettings) { self.settings = settings }

    /// The source cluster's high watermarks, as the mirror read them just before it last verified the cached metadata.
    /// The value is nil if the cached metadata is not verified.
    ///
    /// To verify the metadata, the mirror checks that all source brokers return the same partitions and leaders.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if the mirror can use the cached metadata of the source cluster for `attempt`. Returns false if the
    /// mirror must first request the metadata from all source brokers again.
    ///
    /// The result is false if `attempt` has read consumer group offsets with OffsetFetch, and these offsets have
    /// changed since the cache was filled. OffsetFetch does not show whether an offset was committed in a transaction,
    /// so the mirror must assume that it was. That transaction might also have written to a new partition that the
    /// cache lacks.
    package func covers(_ attempt: CutAttempt) -> Bool {
        attempt.fetchedOffsets == nil || attempt.fetchedOffsets == confirmation?.fetchedOffsets
    }

    package func isPollDue(now: Instant) -> Bool {
        let interval = min(Self.pollIntervalPerPartition * partitionCount, settings.refreshInterval)
        return readTime.map { now - $0 >= interval } ?? true
    }

    /// Returns the source cluster's cached partitions and leaders. They are cached only after all source brokers have
    /// returned the same metadata. Returns nil if the cache is empty or due for a refresh, in which case the mirror's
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

    /// Caches the source cluster's partitions and leaders (`topology`). Before calling this method, the caller must
    /// take two steps in this order:
    ///
    /// 1. Read the source cluster's high watermarks.
    /// 2. Verify that every source broker returns the same `topology`.
    ///
    /// - Parameter attempt: The high watermarks from step 1.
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

    /// Returns how long the mirror waits between two searches for failover offsets (the offsets at which a failover
    /// would end the logs).
    ///
    /// The result is normally the configured interval. It grows with the number of source partitions if the previous
    /// search had to request the metadata from all source brokers. An explicit `mirror.cut.interval.ms` disables this
    /// growth.
    ///
    /// - Parameter start: The time at which the previous search began.
    package func cutInterval(afterRoundAt start: Instant) -> Duration {
        guard !settings.isCutIntervalSet, let confirmation, confirmation.time >= start else {
            return settings.cutInterval
        }
        let scaled = Self.confirmationIntervalPerPartition * partitionCount
        return max(settings.cutInterval, min(scaled, Self.confirmationIntervalMax))
    }
}
