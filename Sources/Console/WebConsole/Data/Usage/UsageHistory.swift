internal import Model

/// The throughput and consumer lag of the last hour, for the console's charts.
///
/// When the history exceeds a limit, it halves the resolution of its older half.
struct UsageHistory: Sendable {
    /// The values of one sample. Idle topics and groups without lag are omitted.
    struct Point: Sendable {
        let time: Timestamp
        /// The cluster's throughput, or nil if this sample is the first one or follows a failed sample.
        let cluster: Throughput?
        let topics: [Identifier: Throughput]
        let groups: [Identifier: (lag: Int64, seconds: Double?)]
        /// The groups whose lag is known. Consecutive points usually share the storage of this set.
        var measuredGroups: Set<Identifier> = []

        /// Returns the throughput of a topic, or nil if the sample could not measure throughput.
        func throughput(of topic: Identifier) -> Throughput? {
            cluster == nil ? nil : topics[topic] ?? Throughput()
        }

        /// Returns the lag of a group, or nil if the sample could not measure it.
        func lag(of group: Identifier) -> (lag: Int64, seconds: Double?)? {
            measuredGroups.contains(group) ? groups[group] ?? (0, 0) : nil
        }
    }

    static let span = Duration.hours(1)
    static let pointsMax = 360
    /// The maximum total number of topic and group values in the history. Each value takes about 100 bytes.
    static let valuesMax = 60_000

    /// The data points of the history, oldest first.
    private(set) var points: [Point] = []

    mutating func append(_ sample: UsageSample) {
        let cluster = sample.throughput?.values.reduce(Throughput(), +)
        append(
            Point(
                time: sample.time, cluster: cluster,
                topics: sample.throughput?.filter { $0.value.recordsPerSecond != 0 } ?? [:],
                groups: sample.groups.compactMapValues { group in
                    group.lag.flatMap { $0 > 0 ? ($0, group.lagSeconds) : nil }
                }, measuredGroups: Set(sample.groups.filter { $0.value.lag != nil }.keys)))
    }

    mutating func append(_ point: Point) {
        points.removeAll { point.time - $0.time > Self.span }
        var point = point
        if let shared = points.last?.measuredGroups, shared == point.measuredGroups {
            point.measuredGroups = shared
        }
        points.append(point)
        while points.count > 4, points.count > Self.pointsMax || valueCount > Self.valuesMax {
            let half = points.count / 2
            points = points.enumerated().filter { $0.offset > half || $0.offset % 2 == 0 }
                .map(\.element)
        }
    }

    /// The total number of values in the history. A set that consecutive points share is counted only once.
    private var valueCount: Int {
        var (count, previous) = (0, Set<Identifier>())
        for point in points {
            count += point.topics.count + point.groups.count
            if point.measuredGroups != previous { count += point.measuredGroups.count }
            previous = point.measuredGroups
        }
        return count
    }
}
