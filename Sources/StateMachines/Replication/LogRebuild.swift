public import Model

/// The state machine of a follower that must replace its log with a copy of the leader's log (decisions 0350 and 0507).
/// It decides when the copy starts, and how long the follower stays out of the ISR in the meantime. Its state is valid
/// for one leader epoch.
///
/// The follower stays out of the ISR by pausing its regular fetches at the high watermark. This works with Apache Kafka
/// leaders too, because a leader adds a follower to the ISR only after a fetch at or above the high watermark.
///
/// If the follower's records are damaged or might differ from the leader's records, the pause can last until the log is
/// replaced. In all other cases, the pause is limited:
///
/// - The follower pauses only if it is certainly outside the ISR, and the ISR has enough other replicas.
/// - The pause lasts at most `isrDelayMax`.
/// - If the leader commits a record that the follower lacks, the pause ends within `unreplicatedTimeMax`.
public struct LogRebuild: Sendable {
    /// The longest time for which a follower deliberately stays out of the ISR.
    ///
    /// While a follower replaces its log with a new copy from the leader, it delays its regular fetches, so that the
    /// leader does not add it to the ISR. The delay may exceed this limit only if the follower's records are damaged or
    /// might differ from the leader's records.
    public static let isrDelayMax = Duration.seconds(10)
    /// The longest time for which a follower keeps its fetches paused after the leader has committed a new record. The
    /// value equals Apache Kafka's default `replica.fetch.backoff.ms`.
    ///
    /// A follower pauses its regular fetches to stay out of the ISR while it replaces its log with a new copy from the
    /// leader. The pause may exceed this limit if the follower's records are damaged or might differ from the leader's
    /// records.
    static let unreplicatedTimeMax = Duration.seconds(1)
    /// How long a log rebuild may stay queued before the follower reports `Obstacle.busy`. A rebuild replaces the
    /// follower's log with a new copy from the leader.
    ///
    /// A rebuild is queued if, for example, too many other logs are being rebuilt. In the meantime, the follower may
    /// pause its fetches to stay out of the ISR (see `admitFetch`).
    static let queueTimeMax = Duration.seconds(10)
    static let backoff = Duration.seconds(1)
    /// The maximum backoff before a follower tries again to rebuild its log from the leader's log.
    ///
    /// Each attempt makes the leader pause the removal of tombstones, so that the follower receives every deletion. If
    /// the attempt fails, the pause lasts until a timeout expires. This backoff is longer than that timeout. Otherwise,
    /// a follower that keeps failing could block the removal of tombstones forever.
    static let backoffMax = Duration.seconds(1_800)

    /// The reason why the follower is not rebuilding its log at present.
    public enum Obstacle: Equatable, Sendable {
        /// The log directory lacks the space to hold both the follower's current log and the rebuilt log.
        case noSpace
        /// The rebuild of the log could not start within `queueTimeMax`. Either the log is being moved to another log
        /// directory, too many other logs are being rebuilt, or the broker lacks file descriptors.
        case busy
        /// The previous attempt to rebuild the log has failed with this cause.
        case failure(String)
    }

    /// A period during which the follower sends no Fetch requests. The leader cannot add a follower to the ISR unless
    /// the follower fetches, so the pause gives the follower time to rebuild its log first.
    private struct Delay {
        let start: Instant
        /// The follower's log end offset at the time when the follower paused its Fetch requests.
        let logEnd: Offset
        /// The last time at which the leader reported a high watermark at or below the follower's `logEnd`. At that
        /// time, the follower had all committed records.
        var leaderIdleAt: Instant

        var end: Instant { min(start + isrDelayMax, leaderIdleAt + unreplicatedTimeMax) }
    }

    /// The current attempt to rebuild the follower's log, or nil if no attempt is running.
    public var replacement: LogReplacement?
    public private(set) var obstacle: Obstacle?
    /// The highest high watermark that the leader has returned in this leader epoch.
    private var leaderHighWatermark: Offset?
    private var isOutsideISR: Bool
    /// The temporary pause in the follower's regular fetches, or nil if no pause has begun. The pause keeps the
    /// follower out of the ISR while the follower replaces its log with a new copy from the leader.
    private var delay: Delay?
    /// The time at which the follower queued its next attempt to replace its log with a new copy from the leader. The
    /// value is nil if no attempt is queued.
    private var queuedSince: Instant?
    private var failures = 0
    private var retryAt = Instant.zero

    /// Creates the state of a follower that must replace its log with a new copy from the leader.
    ///
    /// - Parameter isOutsideISR: True if the follower is certainly outside the ISR. Pass false if the follower has
    ///   already fetched in the current leader epoch, because that fetch could make the leader add the follower to the
    ///   ISR.
    public init(isOutsideISR: Bool) { self.isOutsideISR = isOutsideISR }

    /// Checks the batches that a follower has fetched for offset gaps, which the leader's compaction may have caused. A
    /// batch has a gap if offsets are missing within the batch or directly before it.
    ///
    /// - Parameters:
    ///   - batches: The offsets and the number of records of each fetched batch.
    ///   - logEnd: The follower's log end offset before the append.
    ///   - limit: Gaps at or above this offset are ignored, because the leader's compaction has not caused them.
    /// - Returns: The end offset of the last batch that has a gap, or nil if no batch has a gap.
    public static func endOfLastGap(
        in batches: [(offsets: Range<Offset>, recordCount: Int)], after logEnd: Offset,
        below limit: Offset
    ) -> Offset? {
        var (expected, end) = (logEnd, Offset?.none)
        for (offsets, recordCount) in batches where expected < limit {
            if offsets.lowerBound > expected
                || Int64(recordCount) < offsets.upperBound - offsets.lowerBound
            {
                end = offsets.upperBound
            }
            expected = offsets.upperBound
        }
        return end
    }

    // MARK: The ISR

    /// Processes the high watermark in a Fetch response from the leader. Every ISR member has all records below the
    /// high watermark. If `logEnd` is below the high watermark, this follower therefore cannot be in the ISR.
    ///
    /// - Parameter logEnd: The follower's log end offset before it appends the records of the response.
    public mutating func leaderResponded(highWatermark: Offset, logEnd: Offset, now: Instant) {
        leaderHighWatermark = max(leaderHighWatermark ?? .zero, highWatermark)
        if logEnd < highWatermark { isOutsideISR = true }
        if let delay, now < delay.end, highWatermark <= delay.logEnd {
            self.delay?.leaderIdleAt = now
        }
    }

    /// Returns true if the follower may fetch from `logEnd` now. The caller must then send that fetch.
    ///
    /// The follower should rebuild its log (replace it with a copy of the leader's log) before it joins the ISR. A
    /// fetch at or above the high watermark would make the leader add the follower to the ISR, so this method can delay
    /// such a fetch. It delays no fetch while a rebuild is impossible (`obstacle` is set).
    ///
    /// - Parameter isNeededInISR: True if the ISR is too small to accept writes, or contains only the leader. The
    ///   follower then normally fetches without delay.
    /// - Parameter lacksRecords: True if the follower is outside the ISR, and its records are damaged or might differ
    ///   from the leader's records. The delay then lasts until the rebuild is complete, even if `isNeededInISR` is
    ///   true.
    public mutating func admitFetch(
        from logEnd: Offset, isNeededInISR: Bool, lacksRecords: Bool = false, now: Instant
    ) -> Bool {
        if let leaderHighWatermark, logEnd < leaderHighWatermark { return true }
        if lacksRecords, obstacle == nil { return false }
        if isOutsideISR, obstacle == nil, !isNeededInISR {
            let current = delay ?? Delay(start: now, logEnd: logEnd, leaderIdleAt: now)
            delay = current
            if now < current.end { return false }
        }
        isOutsideISR = false
        return true
    }

    // MARK: Attempts

    /// Returns true if the follower should now start to rebuild its log by copying the leader's log.
    ///
    /// The follower first catches up with the leader through normal replication. Otherwise the rebuild would compete
    /// with normal replication for bandwidth.
    public func isAttemptDue(logEnd: Offset, now: Instant) -> Bool {
        replacement == nil && now >= retryAt && logEnd >= leaderHighWatermark ?? .zero
    }

    /// Records the condition that prevents the rebuild of the log from starting. Pass nil if no such condition exists
    /// any longer.
    public mutating func setObstacle(_ obstacle: Obstacle?) { self.obstacle = obstacle }

    /// Records that the follower is waiting to rebuild its log from the leader's log, for example because too many
    /// other rebuilds are running.
    ///
    /// - Returns: `.busy` if the wait has lasted for at least `queueTimeMax`, and nil otherwise. The wait is measured
    ///   from the first call of this method.
    public mutating func attemptQueued(now: Instant) -> Obstacle? {
        let start = queuedSince ?? now
        queuedSince = start
        return now >= start + Self.queueTimeMax ? .busy : nil
    }

    public mutating func attemptStarted(now: Instant) {
        precondition(replacement == nil, "only one replacement can be built at a time")
        (replacement, obstacle, queuedSince) = (LogReplacement(now: now), nil, nil)
    }

    /// Records that an attempt to rebuild the log has ended, and that the incomplete new log was discarded. If the
    /// attempt has failed, the next attempt starts after an exponential backoff. In the meantime, the follower keeps
    /// its old log and is allowed to join the ISR.
    ///
    /// - Parameter failure: The cause of the failure, or nil if the attempt was only cancelled.
    public mutating func attemptEnded(failure: Obstacle?, now: Instant) {
        replacement = nil
        guard let failure else { return }
        obstacle = failure
        retryAt = now + Self.backoff.doubled(failures, upTo: Self.backoffMax)
        failures += 1
    }
}
