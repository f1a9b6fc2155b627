package import ClientRuntime
package import Model

/// The sans-I/O state machine that orders the steps of a thread's commit. No task takes input during a commit.
///
///     at least once:  prepareTasks → flush → commitOffsets → commitStores
///     exactly once:   prepareTasks → flush → addOffsetsToTransaction → commitTransaction → commitStores
///
/// The stores commit last, so they never contain a write that the changelog lacks.
package struct CommitStateMachine {
    package enum Step: Hashable {
        /// Wait until the tasks have forwarded the results of all asynchronous calls, and take their offsets.
        case prepareTasks
        /// Wait until the brokers have acknowledged all output and changelog records.
        case flush
        case commitOffsets, addOffsetsToTransaction, commitTransaction, commitStores
    }

    private static let retryBackoff = Duration.milliseconds(100)

    /// The current step, or nil if no commit is in progress.
    package private(set) var step: Step?
    package private(set) var startTime = Instant.zero
    /// The time at which the next periodic commit is due.
    package private(set) var nextCommit: Instant
    /// The earliest time at which the thread may perform the current step, or nil while the step is in flight.
    private var notBefore: Instant?
    private let options: RuntimeOptions

    package init(options: RuntimeOptions, now: Instant) {
        self.options = options
        nextCommit = now + options.effectiveCommitInterval
    }

    package mutating func begin(now: Instant) {
        precondition(step == nil, "a commit cannot begin while another commit is in progress")
        (step, startTime, notBefore) = (.prepareTasks, now, now)
    }

    /// Returns the step to perform, or nil if no step is due. The caller reports the step's result to `stepSucceeded`
    /// or `stepFailed`.
    package mutating func takeDueStep(now: Instant) -> Step? {
        guard let time = notBefore, now >= time else { return nil }
        notBefore = nil
        return step
    }

    package mutating func stepSucceeded(now: Instant) {
        switch step {
        case .prepareTasks: step = .flush
        case .flush:
            step = options.guarantee == .exactlyOnce ? .addOffsetsToTransaction : .commitOffsets
        case .addOffsetsToTransaction: step = .commitTransaction
        case .commitOffsets, .commitTransaction: step = .commitStores
        case .commitStores, nil: return restartInterval(now: now)
        }
        notBefore = now
    }

    /// Schedules a retry of the step and returns true, or returns false if the commit has failed.
    ///
    /// A failed transaction step is never retried, even if its outcome is unknown. Instead, a new producer completes or
    /// aborts the transaction, and the tasks restore their stores to the offsets that were actually committed.
    package mutating func stepFailed(_ error: ClientError, now: Instant) -> Bool {
        // A stale member epoch is transient: the latest heartbeat response has not reached the thread yet.
        let isTransient = error.isTransient || error == .rejected(.staleMemberEpoch, message: nil)
        guard step == .commitOffsets, isTransient, now < startTime + options.taskTimeout else {
            return false
        }
        notBefore = now + Self.retryBackoff
        return true
    }

    /// Ends the commit in progress, if any, and starts a new commit interval.
    package mutating func restartInterval(now: Instant) {
        (step, notBefore, nextCommit) = (nil, nil, now + options.effectiveCommitInterval)
    }
}

/// The retry policy of a thread that restarts its tasks after failures. The policy sets the backoff and the time limit.
package struct RecoveryPolicy {
    private let timeout: Duration
    private var failures: (start: Instant, last: Instant, count: Int)?

    package init(timeout: Duration) { self.timeout = timeout }

    /// Records a failure and returns the backoff, or nil if the thread has failed for `timeout` without a commit.
    package mutating func failed(now: Instant) -> Duration? {
        // An idle thread does not commit, so a long time without failures also resets the backoff and the time limit.
        guard let previous = failures, now - previous.last <= max(timeout, .seconds(300)) else {
            failures = (now, now, 0)
            return .zero
        }
        guard now - previous.start < timeout else {
            failures = nil
            return nil
        }
        failures = (previous.start, now, previous.count + 1)
        return Duration.milliseconds(100).doubled(min(previous.count, 8), upTo: .seconds(2))
    }

    package mutating func committed() { failures = nil }
}
