package import Model

/// The recent measurements of one file system's free bytes or free inodes. This type uses the measurements to estimate
/// when the file system will be full.
///
/// Free space falls as the logs grow, and jumps back up when retention deletes a segment. To ignore this cycle, the
/// estimate uses only the peaks: it compares the highest value in the older half of the history with the highest value
/// in the newer half.
package struct CapacityHistory: Sendable {
    /// The length of the interval that one stored sample covers.
    static let resolution = Duration.minutes(1)
    /// The minimum number of samples for estimating when the file system will be full.
    static let samplesMin = 30
    static let samplesMax = 240
    /// The maximum age of the latest measurement. If the measurement is older, the capacity counts as unknown.
    static let ageMax = Duration.minutes(2)
    /// The upper limit for the estimated time until the file system is full. A longer estimate is reported as nil.
    private static let horizon = Duration.hours(24 * 365)

    /// The samples. Each sample has the start time of its interval, and the maximum number of free bytes or inodes that
    /// was measured during that interval.
    private var samples: [(start: Instant, free: Int64)] = []
    private var latest: (capacity: Capacity, time: Instant)?

    package init() {}

    package mutating func record(total: Int64, free: Int64, at now: Instant) {
        // After a file system was resized, its earlier samples cannot predict when it will be full.
        if latest?.capacity.total != total { samples = [] }
        latest = (Capacity(total: total, free: free), now)
        if let last = samples.last, now - last.start < Self.resolution {
            samples[samples.count - 1].free = max(last.free, free)
            return
        }
        samples.append((now, free))
        if samples.count > Self.samplesMax { samples.removeFirst() }
    }

    /// Returns the latest measurement together with the estimated time until the file system is full. Returns nil if
    /// there is no recent measurement.
    package func capacity(at now: Instant) -> Capacity? {
        guard let latest, now - latest.time <= Self.ageMax else { return nil }
        var capacity = latest.capacity
        capacity.timeLeft = timeLeft(forFree: capacity.free)
        return capacity
    }

    private func timeLeft(forFree free: Int64) -> Duration? {
        guard samples.count >= Self.samplesMin else { return nil }
        let middle = samples.count / 2
        guard let older = samples[..<middle].map(\.free).max(),
            let newer = samples[middle...].map(\.free).max(), older > newer
        else { return nil }
        let elapsed = Double((samples[middle].start - samples[0].start).inMilliseconds)
        let left = elapsed * Double(free) / Double(older - newer)
        return left < Double(Self.horizon.inMilliseconds) ? .milliseconds(Int64(left)) : nil
    }
}
