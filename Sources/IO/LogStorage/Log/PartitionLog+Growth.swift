package import Model

extension PartitionLog {
    /// The minimum period over which `bytesPerSecond` averages the append rate. A shorter period is used only if all of
    /// the log's segments are younger than this duration.
    private static let ratePeriodMin = Duration.minutes(30)

    /// Returns the recent rate of appends, from the sizes and the creation times of the newest segments.
    package func bytesPerSecond(at now: Timestamp) -> Double {
        let first = segments.lastIndex { now - $0.createdAt >= Self.ratePeriodMin } ?? 0
        let recent = segments[first...]
        guard let start = recent.first?.createdAt, now > start else { return 0 }
        let bytes = recent.reduce(0) { $0 + max(0, $1.size - $1.inheritedSize) }
        return Double(bytes) * 1_000 / Double((now - start).inMilliseconds)
    }
}
