internal import Model

/// Bounds a rate: what is used is taken out, and while nothing is left everybody waits.
///
/// The last piece may be larger than what is left, and is paid for by waiting longer; so the mean is the rate, whatever
/// the size of a piece.
struct RateBucket {
    /// Below zero: used ahead of time.
    var left: Double = 0
    private(set) var rate: Double = .infinity
    private var since = Instant.zero

    /// Puts in what `rate` has brought since the last time, up to `seconds` of it. A new rate begins with a full one.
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

    /// Whether it is as a new one by now.
    func isFull(at now: Instant, seconds: Double) -> Bool {
        var filled = self
        filled.fill(at: now, rate: rate, seconds: seconds)
        return filled.left >= rate * seconds
    }

    /// The longest throttle time, which is the largest value of a response's `throttle_time_ms`.
    static let waitMax = Duration.milliseconds(Int32.max)

    /// How long until something is left again, at most `waitMax`.
    var wait: Duration {
        guard left < 0 else { return .zero }
        return min(.milliseconds(Int64(saturating: -left / rate * 1000)), Self.waitMax)
    }
}
