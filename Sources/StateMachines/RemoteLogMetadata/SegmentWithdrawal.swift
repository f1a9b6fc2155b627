public import Model

/// A leader's committed announcement that it will delete all remote segments, because tiered storage was disabled for
/// the topic (docs/design/tiered-storage.md).
public struct SegmentWithdrawal: Hashable, Sendable {
    private let commitTime: Instant

    /// - Parameter commitTime: The time at which the leader learned that the announcement is committed.
    public init(committedAt commitTime: Instant) { self.commitTime = commitTime }

    /// Returns true if a leader whose metadata still shows tiered storage as disabled may start the deletion.
    ///
    /// Tiered storage may have been enabled again before the withdrawal was committed. The leader therefore waits until
    /// a heartbeat that was sent after the withdrawal confirms that the broker has applied all cluster metadata. An
    /// Apache Kafka controller gives no such confirmation, so the leader also waits for one task interval.
    ///
    /// - Parameters:
    ///   - now: The current time.
    ///   - taskInterval: The value of `remote.log.manager.task.interval.ms`.
    ///   - metadataCurrentAsOf: The latest time at which the broker's cluster metadata was known to be current.
    public func allowsDeletion(
        at now: Instant, taskInterval: Duration, metadataCurrentAsOf: Instant?
    ) -> Bool {
        guard let metadataCurrentAsOf else { return false }
        return now >= commitTime + taskInterval && metadataCurrentAsOf > commitTime
    }
}
