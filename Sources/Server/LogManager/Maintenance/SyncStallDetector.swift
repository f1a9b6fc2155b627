internal import Model

/// A detector of stalled syncs that distinguishes an unresponsive disk from a paused process.
///
/// After a pause (SIGSTOP, a paused container, a suspended machine), a sync appears to have been running for a long
/// time although the disk may be healthy. The detector therefore counts only the time for which the process has
/// observed the sync. Each interval between two checks counts as at most `gapMax`.
///
/// After an overdue sync completes, the next ones may take twice as long. A disk that is permanently slower than
/// `limit` therefore counts as slow and not as stalled.
struct SyncStallDetector: Sendable {
    /// The upper bound for the stall threshold, which doubles after an overdue sync completes.
    static let raisedLimitMax = Duration.seconds(120)
    /// How long the threshold stays raised after the last sync that exceeded `limit`.
    static let raisedLimitLifetime = Duration.seconds(60)

    /// How long a sync may take, counting only time in which the process was running, before it is overdue.
    let limit: Duration
    /// The longest expected interval between two checks while the process is running.
    let gapMax: Duration
    /// The start time of the observed sync, or nil if none was running at the last check.
    private var watched: Instant?
    private var watchedFor = Duration.zero
    private var lastCheck: Instant?
    private var raised: (limit: Duration, until: Instant)?

    init(limit: Duration, gapMax: Duration) {
        self.limit = limit
        self.gapMax = gapMax
    }

    /// Performs a periodic check. Returns true once the current sync has been observed for longer than the threshold.
    mutating func isOverdue(busySince: Instant?, now: Instant) -> Bool {
        defer { lastCheck = now }
        if watched != busySince {
            if watchedFor > limit {
                raised = (min(watchedFor * 2, Self.raisedLimitMax), now + Self.raisedLimitLifetime)
            }
            watched = busySince
            watchedFor = .zero
        }
        guard let busySince else { return false }
        let watchedSince = max(busySince, lastCheck ?? busySince)
        watchedFor += min(now - watchedSince, gapMax)
        guard let raised, busySince < raised.until else { return watchedFor > limit }
        return watchedFor > max(limit, raised.limit)
    }
}
