internal import Model

/// The state machine that decides when a node starts, kills and restarts its child process. It performs no I/O.
struct ChildLifecycle {
    /// The reason for a restart. The raw values are the labels of the restart metric.
    enum RestartCause: String, CaseIterable {
        /// The child process crashed, was killed by someone else, or could not be started.
        case exited
        case unresponsive
        case memory
    }

    /// The legal transitions are:
    ///
    ///     unused → starting → running → killed → backingOff → starting
    ///     starting → killed, starting or running → backingOff
    enum Phase: Equatable {
        /// Nothing has needed the child process yet.
        case unused
        /// The child process has not sent its first heartbeat.
        case starting
        case running
        /// The node has sent SIGKILL, and waits for the exit.
        case killed(RestartCause)
        case backingOff(Duration)
    }

    static let heartbeatTimeout = Duration.seconds(10)
    static let startTimeout = Duration.seconds(30)
    /// The time without a heartbeat after which clients receive 503 instead of waiting for the child process.
    static let clientWaitMax = Duration.seconds(5)
    static let backoffMin = Duration.milliseconds(100)
    static let backoffMax = Duration.seconds(5)
    /// The longest backoff during which clients wait for the next child process.
    static let waitableBackoffMax = Duration.seconds(1)
    /// The lifetime after which the exit of a child process no longer counts as part of a crash loop.
    static let stableLifetime = Duration.seconds(30)
    static let checkIntervals = Duration.milliseconds(10)...Duration.milliseconds(250)

    let memoryBytesMax: Int
    private(set) var phase = Phase.unused
    private var startedAt = Instant.zero
    private var lastCheck = Instant.zero
    /// The time for which the node has observed no heartbeat. It excludes the time for which the node was paused too.
    private var silence = Duration.zero
    private var recentFailureCount = 0

    init(memoryBytesMax: Int) { self.memoryBytesMax = memoryBytesMax }

    /// Whether a child process is expected to serve a new client soon.
    var isAvailable: Bool {
        switch phase {
        case .unused: true
        case .starting, .running, .killed: silence < Self.clientWaitMax
        case .backingOff(let delay): delay <= Self.waitableBackoffMax
        }
    }

    mutating func started(at now: Instant) {
        (phase, startedAt, lastCheck, silence) = (.starting, now, now, .zero)
    }

    mutating func heartbeatReceived() {
        guard phase == .starting || phase == .running else { return }
        (phase, silence) = (.running, .zero)
    }

    /// Handles a periodic check of a child process that has not exited. Returns the cause if it must be killed now.
    mutating func check(memoryBytes: Int, at now: Instant) -> RestartCause? {
        silence += min(now - lastCheck, Self.checkIntervals.upperBound * 2)
        lastCheck = now
        guard phase == .starting || phase == .running else { return nil }
        let timeout = phase == .starting ? Self.startTimeout : Self.heartbeatTimeout
        guard memoryBytes > memoryBytesMax || silence >= timeout else { return nil }
        let cause: RestartCause = memoryBytes > memoryBytesMax ? .memory : .unresponsive
        phase = .killed(cause)
        return cause
    }

    /// Returns the time until the next check. The child process cannot reach its limit in this time unless it fills
    /// more than 1 MiB of memory per millisecond.
    func checkInterval(memoryBytes: Int) -> Duration {
        if case .killed = phase { return Self.checkIntervals.lowerBound }
        let time = Duration.milliseconds((memoryBytesMax - memoryBytes) >> 20)
        return min(max(time, Self.checkIntervals.lowerBound), Self.checkIntervals.upperBound)
    }

    /// Handles the exit of the child process. Returns its cause and the delay before the next start.
    mutating func exited(at now: Instant) -> (cause: RestartCause, delay: Duration) {
        var cause = RestartCause.exited
        if case .killed(let reason) = phase { cause = reason }
        if now - startedAt >= Self.stableLifetime { recentFailureCount = 0 }
        let delay = Self.backoffMin.doubled(recentFailureCount, upTo: Self.backoffMax)
        recentFailureCount += 1
        phase = .backingOff(delay)
        return (cause, delay)
    }
}
