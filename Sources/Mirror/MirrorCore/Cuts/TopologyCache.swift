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
    /// Determines how often the mirror sends Metadata requests to all source brokers to verify its cached metadata. The
    /// interval is this duration multiplied by the number of source partitions, but at most `confirmationIntervalMax`.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The source cluster's high watermarks, which the mirror read just before it verified that all source brokers
        /// return the same metadata.
        let highWatermarks: [TopicPartition: Offset]
        let time: Instant
        /// The source cluster's consumer group offsets, which the mirror fetched just before it verified that all
        /// source brokers return the same metadata. The value is nil if the mirror reads group offsets from
        /// `__consumer_offsets` instead of fetching them from the group coordinators.
        let fetchedOffsets: [GroupPartition: GroupOffset]?
    }

    private let settings: MirrorSettings
    private var confirmation: Confirmation?
    /// The time of the last Metadata response from the source cluster, or nil if the metadata must be requested again.
    private var readTime: Instant?
    /// The number of all partitions of the source, including the partitions that are not mirrored.
    private var partitionCount = 0

    package init(_ settings: MirrorSettings) { self.settings = settings }

    /// The source cluster's high watermarks from the last confirmation of the cached metadata, or nil if the metadata
    /// is unconfirmed.
    ///
    /// A confirmation has two steps. The mirror first reads the high watermarks. It then verifies that all source
    /// brokers return the same metadata.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if the mirror can use the cached metadata of the source cluster for `attempt`. Returns false if the
    /// mirror must first request the metadata from all source brokers again.
    ///
    /// The result is false if `attempt` has read consumer group offsets with OffsetFetch, and these offsets have
    /// changed since the cache was filled. A transaction may have committed the changed offsets, which OffsetFetch does
    /// not reveal. The same transaction may have written to a new partition that the cache lacks.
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

    /// Caches the source cluster's partitions and leaders (`topology`). The caller must first take a snapshot of the
    /// source cluster's high watermarks, and afterwards verify that every source broker returns the same `topology`.
    ///
    /// - Parameter attempt: The snapshot of the high watermarks.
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
