internal import Model

/// A token bucket that limits a rate. Callers consume tokens and must wait while the balance is negative.
///
/// A caller may consume more tokens than remain and then waits longer. The average rate therefore holds for any request
/// size.
struct TokenBucket {
    /// The number of available tokens. Negative if the bucket is overdrawn.
    var tokens: Double = 0
    private(set) var rate: Double = .infinity
    private var lastRefill = Instant.zero

    /// Adds the tokens accrued since the last call, up to `rate * seconds`. A change of `rate` resets the bucket to
    /// full.
    mutating func refill(at now: Instant, rate: Double, seconds: Double) {
        if rate != self.rate {
            self = TokenBucket(tokens: rate * seconds, rate: rate, lastRefill: now)
            return
        }
        let elapsed = Double((now - lastRefill).inNanoseconds) / 1e9
        guard elapsed > 0 else { return }
        tokens = min(rate * seconds, tokens + elapsed * rate)
        lastRefill = now
    }

    /// Whether the bucket has refilled completely by `now`.
    func isFull(at now: Instant, seconds: Double) -> Bool {
        var filled = self
        filled.refill(at: now, rate: rate, seconds: seconds)
        return filled.tokens >= rate * seconds
    }

    /// The longest throttle time, which is the largest value of a response's `throttle_time_ms`.
    static let throttleTimeMax = Duration.milliseconds(Int32.max)

    /// The time until the balance is no longer negative, at most `throttleTimeMax`.
    var throttleTime: Duration {
        guard tokens < 0 else { return .zero }
        return min(.milliseconds(Int64(saturating: -tokens / rate * 1000)), Self.throttleTimeMax)
    }
}
