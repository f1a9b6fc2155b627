internal import Model

/// A token bucket that limits a rate. Callers consume tokens and must wait while the balance is negative.
///
/// A caller may consume more tokens than remain and then waits longer. The average rate therefore holds for any request
/// size.
struct RateBucket {
    /// The number of available tokens. Negative if the bucket is overdrawn.
    var left: Double = 0
    private(set) var rate: Double = .infinity
    private var since = Instant.zero

    /// Adds the tokens accrued since the last call, up to `rate * seconds`. A change of `rate` resets the bucket to
    /// full.
    mutating func fill(at now: Instant, rate: Double, seconds: Double) {
        if rate != self.rate {
            self = RateBucket(left: rate * seconds, rate: rate, since: now)
            return
        }
        let passed = Double((now - since).inMilliseconds) / 1000
        guard passed > 0 else { return }
        left = min(rate * seconds, left + passed * rate)
        since = now
    }

    /// Whether the bucket has refilled completely by `now`.
    func isFull(at now: Instant, seconds: Double) -> Bool {
        var filled = self
        filled.fill(at: now, rate: rate, seconds: seconds)
        return filled.left >= rate * seconds
    }

    /// The longest throttle time, which is the largest value of a response's `throttle_time_ms`.
    static let waitMax = Duration.milliseconds(Int32.max)

    /// The time until the balance is no longer negative, at most `waitMax`.
    var wait: Duration {
        guard left < 0 else { return .zero }
        return min(.milliseconds(Int64(saturating: -left / rate * 1000)), Self.waitMax)
    }
}
