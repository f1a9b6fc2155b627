internal import ClientRuntime
internal import Model
internal import Platform

/// A cache of the timestamps of the records at committed offsets, from which the console computes the lag in seconds.
///
/// Each cache miss fetches one batch. The caller limits the number of fetches, and a stalled group needs no further
/// fetch.
actor RecordTimestampCache {
    /// A record's position. The topic ID distinguishes a topic from an earlier topic with the same name.
    private struct RecordPosition: Hashable {
        let topic: TopicID
        let partition: Int32
        let offset: Int64
    }

    private static let entriesMax = 50_000
    /// How long the cache stops fetching from a topic after an authorization failure, which the broker logs each time.
    private static let denialTimeout = Duration.minutes(5)

    private let admin: Admin
    private let limits: RecordLimits
    private var timestamps: [RecordPosition: Timestamp] = [:]
    private var deniedUntil: [Identifier: Instant] = [:]
    /// The number of look-ups so far that were not served from the cache.
    private(set) var fetchCount = 0

    init(_ admin: Admin, limits: RecordLimits) { (self.admin, self.limits) = (admin, limits) }

    /// Returns the age in seconds of the first record at or after each offset. The result omits a partition if the
    /// look-up failed or exceeded a limit.
    ///
    /// - Parameter fetchesMax: The maximum number of look-ups that are not served from the cache.
    func lookUpRecordAges(
        at offsets: [(partition: TopicPartition, offset: Int64)], in topology: Topology,
        fetchesMax: Int, until deadline: Instant
    ) async -> [TopicPartition: Double] {
        var ages: [TopicPartition: Double] = [:]
        var fetchesLeft = fetchesMax
        for (partition, offset) in offsets {
            guard let topic = topology[partition.topic], topology[partition] != nil else {
                continue
            }
            let position = RecordPosition(
                topic: topic.id, partition: partition.partition, offset: offset)
            let now = SystemClock.monotonic()
            if timestamps[position] == nil {
                guard fetchesLeft > 0, now < deadline, deniedUntil[topic.name] ?? now <= now else {
                    continue
                }
                fetchesLeft -= 1
                fetchCount += 1
                if await fetchAndCacheTimestamp(position, of: topic) == .onlyMarkers {
                    ages[partition] = 0
                }
            }
            guard let time = timestamps[position], time.rawValue >= 0 else { continue }
            ages[partition] = Double(max(0, SystemClock.wall().rawValue - time.rawValue)) / 1000
        }
        return ages
    }

    private enum TimestampLookUpOutcome { case found, onlyMarkers, failed }

    private func fetchAndCacheTimestamp(_ position: RecordPosition, of topic: Topology.Topic) async
        -> TimestampLookUpOutcome
    {
        do {
            let time = try await PartitionFetcher(admin: admin, topic: topic)
                .timestamp(at: position.offset, of: position.partition, limits: limits)
            guard let time else { return .onlyMarkers }
            if timestamps.count >= Self.entriesMax { timestamps = [:] }
            timestamps[position] = time
            return .found
        } catch {
            if case .rejected(.topicAuthorizationFailed, _) = error {
                let now = SystemClock.monotonic()
                deniedUntil = deniedUntil.filter { $0.value > now }
                deniedUntil[topic.name] = now + Self.denialTimeout
            }
            return .failed
        }
    }
}
