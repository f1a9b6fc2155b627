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
    /// The time that each source partition adds to the interval between two polls. A poll is a Metadata request that
    /// the mirror sends to one source broker.
    private static let pollIntervalPerPartition = Duration.milliseconds(5)
    /// The time that each source partition adds to the interval between two confirmations, up to
    /// `confirmationIntervalMax`. In a confirmation, the mirror checks its cached metadata by sending Metadata requests
    /// to all source brokers.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The source cluster's high watermarks. The mirror read them first, and then verified that all source brokers
        /// return the same metadata (`topology`).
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

    /// The source cluster's high watermarks from just before the latest metadata check. That check verifies that all
    /// source brokers return the same metadata. Nil if the cached metadata has not passed such a check.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if the mirror can use the consumer group offsets of `attempt` without requesting the metadata from
    /// all source brokers again.
    ///
    /// The result is false if OffsetFetch has returned different offsets than at the last metadata check. An
    /// OffsetFetch response does not say whether a transaction has committed the offsets. Such a transaction may also
    /// have written to a new partition that is missing from the cached metadata.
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

    /// Caches the source cluster's partitions and leaders (`topology`), which all source brokers have confirmed.
    ///
    /// - Parameter attempt: The latest attempt to find failover offsets. This attempt must have finished reading the
    ///   source's high watermarks before the brokers returned `topology`.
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
