public import Model
private import Synchronization

/// A histogram of durations in nanoseconds or of sizes in bytes.
///
/// Each power of two is divided into 16 buckets, so a quantile's error is at most 6.25%. The count and sum are
/// cumulative. Quantiles cover only the current and the previous window, that is, the last one to two minutes, so that
/// old values do not distort them.
public final class Histogram: Sendable {
    /// The window length, which is the minimum time for which a value affects the quantiles.
    static let window = Duration.seconds(60)

    private struct State {
        var count: Int64 = 0
        var sum: Double = 0
        var current = HistogramBuckets()
        var previous = HistogramBuckets()
        var windowEnd: Instant?

        mutating func rotate(to now: Instant) {
            guard let end = windowEnd else {
                windowEnd = now + Histogram.window
                return
            }
            guard now >= end else { return }
            // If a whole window has passed without activity, the old values are no longer recent.
            previous = now - end < Histogram.window ? current : HistogramBuckets()
            current = HistogramBuckets()
            windowEnd = now + Histogram.window
        }
    }

    private let state = Mutex(State())

    init() {}

    /// Records `value`. A negative value is recorded as zero.
    public func record(_ value: Int64, at now: Instant) {
        state.withLock { state in
            state.rotate(to: now)
            let value = max(value, 0)
            state.count += 1
            state.sum += Double(value)
            state.current.add(value)
        }
    }

    /// Records a duration in nanoseconds.
    public func record(_ time: Duration, at now: Instant) {
        record(time.inNanoseconds, at: now)
    }

    /// Returns the cumulative count and sum, and the distribution of recent values.
    public func summary(at now: Instant) -> HistogramSummary {
        state.withLock { state in
            state.rotate(to: now)
            var recent = state.current
            recent.merge(state.previous)
            return HistogramSummary(count: state.count, sum: state.sum, recent: recent)
        }
    }
}

/// A histogram snapshot with the count, sum and recent distribution. The snapshots of a series are merged into one.
public struct HistogramSummary: Sendable {
    /// The quantiles that Kafka dashboards expect.
    static let quantiles = [0.5, 0.75, 0.95, 0.98, 0.99, 0.999]

    public private(set) var count: Int64 = 0
    public private(set) var sum: Double = 0
    private var recent = HistogramBuckets()

    init() {}

    init(count: Int64, sum: Double, recent: HistogramBuckets) {
        self.count = count
        self.sum = sum
        self.recent = recent
    }

    mutating func merge(_ other: HistogramSummary) {
        count += other.count
        sum += other.sum
        recent.merge(other.recent)
    }

    /// Returns the given quantile (0 to 1) of the recent values, or 0 if there are none.
    public func quantile(_ quantile: Double) -> Int64 { recent.quantile(quantile) }
}

/// Log-linear bucket counts, with 16 buckets for each power of two.
struct HistogramBuckets: Sendable {
    private static let subBits = 4
    private var counts: [UInt32] = []
    private var total: UInt64 = 0

    init() {}

    private static func index(_ value: Int64) -> Int {
        guard value >= 1 << (subBits + 1) else { return Int(value) }
        let exponent = 63 - value.leadingZeroBitCount
        let shift = exponent - subBits
        return (shift << subBits) + Int(value >> Int64(shift))
    }

    /// The largest value of a bucket.
    private static func upperBound(_ index: Int) -> Int64 {
        guard index >= 1 << (subBits + 1) else { return Int64(index) }
        let shift = (index >> subBits) - 1
        let base = Int64(index - (shift << subBits))
        let (bound, isTooLarge) = ((base + 1) << Int64(shift)).subtractingReportingOverflow(1)
        return isTooLarge ? .max : bound
    }

    mutating func add(_ value: Int64) {
        let index = Self.index(value)
        if index >= counts.count {
            counts += repeatElement(0, count: index + 1 - counts.count)
        }
        counts[index] &+= 1
        total += 1
    }

    mutating func merge(_ other: HistogramBuckets) {
        if other.counts.count > counts.count {
            counts += repeatElement(0, count: other.counts.count - counts.count)
        }
        for (index, count) in other.counts.enumerated() { counts[index] &+= count }
        total += other.total
    }

    func quantile(_ quantile: Double) -> Int64 {
        let wanted = UInt64((Double(total) * quantile).rounded(.up))
        var seen: UInt64 = 0
        for (index, count) in counts.enumerated() {
            seen += UInt64(count)
            if seen >= max(wanted, 1) { return Self.upperBound(index) }
        }
        return 0
    }
}
