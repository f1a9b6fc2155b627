public import Model

/// The state machine of a follower that must replace its log with a copy of the leader's log (decisions 0350 and 0507).
/// It decides when the follower starts to build the new log (`LogReplacement`), and how long the follower stays out of
/// the ISR in the meantime. Its state is valid for one leader epoch.
///
/// A leader adds a follower to the ISR when the follower fetches at or above the high watermark. To stay out of the
/// ISR, the follower delays such a fetch. This technique also works with an Apache Kafka leader.
///
/// If the follower's records are damaged or might differ from the leader's records, the delay can last for the whole
/// rebuild. Otherwise, these rules apply:
/// - The follower delays a fetch only if it knows that it is outside the ISR, and the ISR has enough other replicas.
/// - The delay lasts at most `isrDelayMax`.
/// - If the leader commits a record that the follower lacks, the delay ends within `unreplicatedTimeMax`.
public struct LogRebuild: Sendable {
    /// The longest time for which a follower delays its fetches in order to stay out of the ISR while it rebuilds its
    /// log from the leader's log. After this time, the follower lets the leader add it to the ISR. The limit does not
    /// apply if the follower's records are damaged or might differ from the leader's records.
    public static let isrDelayMax = Duration.seconds(10)
    /// During a rebuild of its log, a follower pauses its fetches to stay out of the ISR. If the leader commits a new
    /// record during the pause, the follower resumes fetching within this time. The limit does not apply if the
    /// follower's records are damaged or might differ from the leader's records.
    ///
    /// The value equals the default `replica.fetch.backoff.ms` of Apache Kafka.
    static let unreplicatedTimeMax = Duration.seconds(1)
    /// If the rebuild of a follower's log cannot start for this long, the follower reports the delay (`Obstacle.busy`).
    /// For example, a rebuild must wait while too many other logs are being rebuilt. During this wait, a follower
    /// outside the ISR can be kept from rejoining the ISR (see `admitFetch`).
    static let queueTimeMax = Duration.seconds(10)
    static let backoff = Duration.seconds(1)
    /// The maximum backoff between two attempts of a follower to rebuild its log from the leader's log.
    ///
    /// The leader removes no tombstones during a rebuild, so that the follower misses no deleted key. After a failed
    /// attempt, the leader resumes removing tombstones only after a timeout. This backoff is longer than that timeout,
    /// so that a follower that keeps failing cannot block the removal forever.
    static let backoffMax = Duration.seconds(1_800)

    /// The reason why the follower is not rebuilding its log at present.
    public enum Obstacle: Equatable, Sendable {
        /// The log directory has no space for the new log beside the current log.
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
        /// The follower's log end offset at the start of this delay.
        let logEnd: Offset
        /// The last time at which the leader reported a high watermark at or below the follower's `logEnd`. At that
        /// time, the follower had all committed records.
        var leaderIdleAt: Instant

        var end: Instant { min(start + isrDelayMax, leaderIdleAt + unreplicatedTimeMax) }
    }

    /// The current attempt to build the new log, or nil if no attempt is running.
    public var replacement: LogReplacement?
    public private(set) var obstacle: Obstacle?
    /// The highest high watermark that the leader has returned in this leader epoch.
    private var leaderHighWatermark: Offset?
    private var isOutsideISR: Bool
    /// The time-limited pause in the follower's fetches, or nil if no such pause has begun. The pause keeps the
    /// follower out of the ISR, so that the follower has time to rebuild its log first.
    private var delay: Delay?
    /// The time since which the next attempt to rebuild the log has been waiting to start, or nil if no attempt is
    /// waiting.
    private var queuedSince: Instant?
    private var failures = 0
    private var retryAt = Instant.zero

    /// Creates the state of a follower that must rebuild its log.
    ///
    /// - Parameter isOutsideISR: True if the follower is not in the ISR and has sent no fetch request in the current
    ///   leader epoch. If the follower had sent a fetch request, the leader could be about to add the follower to the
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

    /// Returns true if a follower that must rebuild its log is allowed to fetch from `logEnd` now. If the result is
    /// true, the caller must send that fetch.
    ///
    /// A fetch below the leader's high watermark is always allowed. Any other fetch makes the leader add the follower
    /// to the ISR. This method delays such a fetch, so that the follower can rebuild its log before it joins the ISR.
    /// There is no delay if a rebuild is impossible (`obstacle` is set).
    ///
    /// - Parameter isNeededInISR: True if the partition rejects writes until another replica joins the ISR, or if the
    ///   leader is the only member of the ISR. In that case, the fetch is delayed only if `lacksRecords` is true.
    /// - Parameter lacksRecords: True if the follower is outside the ISR, and its records are damaged or might differ
    ///   from the leader's records. In that case, the delay lasts until the rebuild is complete.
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

    /// Returns true if an attempt to rebuild the log should start now. The follower's current log must first catch up
    /// with the leader, so that the fetches for the current log and for the new log do not compete for bandwidth.
    public func isAttemptDue(logEnd: Offset, now: Instant) -> Bool {
        replacement == nil && now >= retryAt && logEnd >= leaderHighWatermark ?? .zero
    }

    /// Records the condition that prevents the rebuild of the log from starting. Pass nil if no such condition exists
    /// any longer.
    public mutating func setObstacle(_ obstacle: Obstacle?) { self.obstacle = obstacle }

    /// Records that the rebuild of the log is due but cannot start yet. The first call starts the waiting time.
    ///
    /// - Returns: `.busy` if the rebuild has been waiting for at least `queueTimeMax`, and nil otherwise.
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
