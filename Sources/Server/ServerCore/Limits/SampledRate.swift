internal import Model

/// The usage of a quota during the last `QuotaWindows`, like Kafka's `Rate` over a `SampledStat`.
///
/// The rate is the total of the samples, divided by the time since the oldest sample began. That time counts as at
/// least all windows but one, so a new client may send a burst.
struct SampledRate {
    private struct Sample {
        let start: Instant
        var lastEvent: Instant
        var total: Double
    }

    /// The samples, oldest first. There is one more than the number of windows, because the oldest sample can overlap
    /// the first window.
    private var samples: [Sample] = []

    /// Adds `amount` to the usage. A negative amount reverts a part of the latest sample.
    mutating func record(_ amount: Double, over windows: QuotaWindows, at now: Instant) {
        samples.removeAll { now - $0.lastEvent >= windows.span }
        if let last = samples.indices.last, now - samples[last].start < windows.length {
            samples[last].total += amount
            samples[last].lastEvent = max(samples[last].lastEvent, now)
        } else {
            if samples.count > windows.count { samples.removeFirst() }
            samples.append(Sample(start: now, lastEvent: now, total: amount))
        }
    }

    /// Returns how long the client must pause until its rate has fallen to `limit`, which is an amount per second. Call
    /// this method after `record`, which removes the expired samples.
    func throttleTime(limit: Double, over windows: QuotaWindows, at now: Instant) -> Duration {
        let total = samples.reduce(0) { $0 + $1.total }
        guard let oldest = samples.first, total > 0 else { return .zero }
        let elapsedMs = Double(max(now - oldest.start, .zero).inMilliseconds)
        let windowMs = Double(windows.length.inMilliseconds)
        let missingWindows = Double(windows.count - 1) - (elapsedMs / windowMs).rounded(.down)
        let measuredMs = max(elapsedMs + max(missingWindows, 0) * windowMs, 1)
        let excessMs = total / limit * 1000 - measuredMs
        guard excessMs > 0 else { return .zero }
        return min(
            .milliseconds(Int64(saturating: excessMs.rounded())), TokenBucket.throttleTimeMax)
    }

    /// Whether all samples have expired by `now`.
    func isExpired(over windows: QuotaWindows, at now: Instant) -> Bool {
        samples.allSatisfy { now - $0.lastEvent >= windows.span }
    }
}
