package import Model

/// A calculator of the recent rates of counters. As in Kafka's metrics, a rate covers the current window of 30 seconds
/// and the previous window.
package struct RateMeter {
    private typealias Sample = (time: Instant, total: Int)

    private static let window = Duration.seconds(30)

    /// The value of each counter at the start of the previous window and at the start of the current window.
    private var samples: [String: (previous: Sample, current: Sample)] = [:]

    package init() {}

    /// Returns the increase per second of a counter whose value is now `total`. The first call for a counter returns 0.
    package mutating func rate(of counter: String, total: Int, now: Instant) -> Double {
        let latest: Sample = (now, total)
        var (previous, current) = samples[counter] ?? (latest, latest)
        // A counter that has restarted, for example after a recovery, starts a new measurement.
        if total < current.total { (previous, current) = (latest, latest) }
        if now - current.time >= Self.window { (previous, current) = (current, latest) }
        samples[counter] = (previous, current)
        guard now > previous.time else { return 0 }
        return Double(total - previous.total) / ((now - previous.time) / .seconds(1))
    }
}
