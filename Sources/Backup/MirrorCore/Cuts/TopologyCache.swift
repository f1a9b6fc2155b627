package import BackupCore
package import Model

/// The source's topology that all of its brokers have last confirmed, and the schedule of the Metadata requests
/// (decision 0520).
///
/// A Metadata response lists all partitions of the source, so the coordinator reuses the confirmed topology between two
/// polls. `CutAttempt.needsConfirmation` decides whether an attempt needs a new confirmation.
package struct TopologyCache {
    /// The time between two polls for each partition of the source.
    private static let pollIntervalPerPartition = Duration.milliseconds(5)
    /// The time between two confirmations for each partition of the source, and the limit of that time.
    private static let confirmationIntervalPerPartition = Duration.milliseconds(2)
    private static let confirmationIntervalMax = Duration.seconds(2)

    private struct Confirmation {
        let topology: ClusterTopology
        /// The last high watermarks that were read before the confirmation.
        let highWatermarks: [TopicPartition: Offset]
        let time: Instant
        /// The group offsets of the confirmed attempt, if the mirror had fetched them from the group coordinators.
        let fetchedOffsets: [GroupPartition: GroupOffset]?
    }

    private let settings: MirrorSettings
    private var confirmation: Confirmation?
    /// The time of the last response that listed the source's partitions, or nil if the next round must poll.
    private var readTime: Instant?
    /// The number of all partitions of the source, including the partitions that are not mirrored.
    private var partitionCount = 0

    package init(_ settings: MirrorSettings) { self.settings = settings }

    /// See `CutAttempt.confirmedHighWatermarks`.
    package var confirmedHighWatermarks: [TopicPartition: Offset]? { confirmation?.highWatermarks }

    /// Returns true if `attempt` may rely on the last confirmation.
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

    /// Returns the topology that a round may use without a request, or nil if the round must poll.
    package func topology(now: Instant) -> ClusterTopology? {
        isPollDue(now: now) ? nil : confirmation?.topology
    }

    /// Records the topology that one broker has returned.
    package mutating func recordPoll(
        _ topology: ClusterTopology, partitionCount: Int, now: Instant
    ) {
        if confirmation?.topology != topology { confirmation = nil }
        (readTime, self.partitionCount) = (now, partitionCount)
    }

    /// Records that all brokers have returned `topology` after the last reading of `attempt`.
    package mutating func recordConfirmation(
        of topology: ClusterTopology, after attempt: CutAttempt, now: Instant
    ) {
        confirmation = Confirmation(
            topology: topology, highWatermarks: attempt.sweeps.last?.highWatermarks ?? [:],
            time: now, fetchedOffsets: attempt.fetchedOffsets)
        readTime = now
    }

    /// Makes the next round poll the topology, and makes the next attempt confirm it.
    package mutating func invalidate() { (confirmation, readTime) = (nil, nil) }

    /// Returns the time between the start of a round and the start of the next round. Unless the operator has set the
    /// cut interval, that time grows with the size of the source if the round has needed a confirmation.
    package func cutInterval(afterRoundAt start: Instant) -> Duration {
        guard !settings.isCutIntervalSet, let confirmation, confirmation.time >= start else {
            return settings.cutInterval
        }
        let scaled = Self.confirmationIntervalPerPartition * partitionCount
        return max(settings.cutInterval, min(scaled, Self.confirmationIntervalMax))
    }
}
