import Model

/// The extra time that a replica adds to its election, fetch, check-quorum and request timeouts.
///
/// The configured timeouts are short, so that a healthy quorum fails over quickly. On slow disks or links an election
/// cannot complete within them. The extension is the larger of two values:
///
/// - a multiple of the measured latency of syncs and fetches, which keeps an established leader in place;
/// - an exponential backoff over consecutive failed rounds, which gets a leader elected before anything is measured.
///
/// Silence never increases the extension: a failed round is a new term or a late Vote response, and both need live
/// peers. A replica that was partitioned for a long time therefore still has short timeouts.
struct TimeoutBackoff: Equatable, Sendable {
    /// Latency that the configured timeouts already allow for.
    static let toleratedLatency = Duration.milliseconds(50)
    /// The multiplier from measured latency to added timeout. A vote needs two fsyncs on each of two nodes.
    static let latencyFactor = 4
    /// The number of failed election rounds before the backoff starts. An ordinary failover takes one term, or two
    /// after a split vote.
    static let toleratedFailures = 2
    static let extensionMax = Duration.seconds(30)

    private var syncs = LatencyWindow()
    private var fetches = LatencyWindow()
    private var failures = 0
    private var firstFailure = Instant.zero
    private var fetchesSinceFailure = 0
    private var backoff = Duration.zero

    /// The time to add to each timeout. Zero in a healthy quorum.
    var timeoutExtension: Duration {
        let latency = max(syncs.estimate, fetches.estimate)
        let measured = (latency - Self.toleratedLatency) * Self.latencyFactor
        return min(max(measured, backoff), Self.extensionMax)
    }

    /// True if recent log syncs were so slow that the Raft timeouts are extended.
    var hasSlowSyncs: Bool { syncs.estimate > Self.toleratedLatency }

    mutating func syncCompleted(in duration: Duration) { syncs.record(duration) }

    /// Adds a fetch latency sample. `delay` is the time by which the fetch exceeded the leader's maximum wait. Once a
    /// full window of samples is collected, the measured latency replaces the exponential backoff.
    mutating func fetchCompleted(delay: Duration) {
        fetches.record(delay)
        guard failures > 0 else { return }
        fetchesSinceFailure += 1
        guard fetchesSinceFailure >= LatencyWindow.size else { return }
        failures = 0
        backoff = .zero
    }

    /// Doubles the timeout backoff after a failed election round, starting from `step`. The backoff stays below half of
    /// the time since the first failure, so that a quick series of terms, as in a rolling restart, does not cause long
    /// timeouts.
    mutating func roundFailed(now: Instant, step: Duration) {
        if failures == 0 { firstFailure = now }
        failures += 1
        fetchesSinceFailure = 0
        guard failures > Self.toleratedFailures else { return }
        let doubled = max(backoff * 2, step, Self.toleratedLatency)
        backoff = min(doubled, (now - firstFailure) / 2, Self.extensionMax)
    }
}

/// A latency estimate: the second largest of the latest samples, so that a single pause has no effect.
private struct LatencyWindow: Equatable, Sendable {
    static let size = 8

    private var samples = [Duration](repeating: .zero, count: size)
    private var next = 0
    private(set) var estimate = Duration.zero

    mutating func record(_ sample: Duration) {
        samples[next] = sample
        next = (next + 1) % Self.size
        var largest = Duration.zero
        estimate = .zero
        for sample in samples {
            estimate = max(estimate, min(sample, largest))
            largest = max(largest, sample)
        }
    }
}
