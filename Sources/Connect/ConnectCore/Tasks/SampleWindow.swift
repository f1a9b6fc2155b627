public import Model

/// The statistics of the values that were recorded recently.
///
/// Like the sampled statistics of Kafka's metrics, the window keeps two consecutive periods of 30 seconds. The results
/// therefore cover the last 30 to 60 seconds.
public struct SampleWindow: Sendable {
    /// The count, sum, minimum and maximum of one or more values.
    public struct Summary: Hashable, Sendable {
        public var count: Int
        public var sum: Double
        public var minimum: Double
        public var maximum: Double

        public var mean: Double { sum / Double(count) }

        fileprivate func merging(_ other: Summary) -> Summary {
            Summary(
                count: count + other.count, sum: sum + other.sum,
                minimum: min(minimum, other.minimum), maximum: max(maximum, other.maximum))
        }
    }

    private typealias Period = (start: Instant, summary: Summary)

    private static let periodLength = Duration.seconds(30)

    private var previous: Period?
    private var current: Period?

    public init() {}

    public mutating func record(_ value: Double, now: Instant) {
        let single = Summary(count: 1, sum: value, minimum: value, maximum: value)
        if let (start, summary) = current, now - start < Self.periodLength {
            current = (start, summary.merging(single))
        } else {
            (previous, current) = (current, (now, single))
        }
    }

    /// Returns the summary of the recent values, or nil if no value was recorded recently.
    public func summary(now: Instant) -> Summary? {
        recentPeriods(now: now).reduce(nil) { $0?.merging($1.summary) ?? $1.summary }
    }

    /// Returns the sum of the recent values per second. The divisor is at least one period, so that a first value does
    /// not appear as a spike.
    public func rate(now: Instant) -> Double {
        guard let start = recentPeriods(now: now).first?.start else { return 0 }
        return (summary(now: now)?.sum ?? 0) / (max(now - start, Self.periodLength) / .seconds(1))
    }

    private func recentPeriods(now: Instant) -> [Period] {
        [previous, current].compactMap { $0 }.filter { now - $0.start < Self.periodLength * 2 }
    }
}
