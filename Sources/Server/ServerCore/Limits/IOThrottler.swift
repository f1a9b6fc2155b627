public import Model
internal import Synchronization

/// A byte rate limiter for background work such as compaction and scrubbing, shared by all event loops of a node.
///
/// Each unit of work is charged after it has run, and its delay is added to the delays already outstanding. The average
/// rate therefore holds for any number of callers.
public final class IOThrottler: Sendable {
    /// The longest delay for one unit of work, in seconds, so that a rate raised at run time takes effect promptly.
    private static let delaySecondsMax = 60.0

    private let throttledUntil = Mutex(Instant.zero)

    public init() {}

    /// Records that `bytes` were read or written, and returns the earliest time for the next unit of work.
    public func recordBytes(_ bytes: Int, at now: Instant, rate: Double) -> Instant {
        let seconds = min(Double(bytes) / max(rate, 1), Self.delaySecondsMax)
        return throttledUntil.withLock { until in
            until = max(until, now) + .nanoseconds(Int64(seconds * 1e9))
            return until
        }
    }
}
