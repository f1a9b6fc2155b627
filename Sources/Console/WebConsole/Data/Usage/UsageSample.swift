internal import ClientRuntime
internal import InternalRecords
internal import Model
internal import Platform

/// The rate at which records are appended to a topic, to a broker's partitions, or to the whole cluster.
/// A rate is nil if the leader of any partition has not responded.
struct Throughput: Hashable, Sendable {
    var recordsPerSecond: Double? = 0
    /// The growth rate of the leaders' logs. It is also nil if the user may not describe log directories.
    var bytesPerSecond: Double? = 0

    static func + (first: Throughput, second: Throughput) -> Throughput {
        func add(_ rate: KeyPath<Throughput, Double?>) -> Double? {
            first[keyPath: rate].flatMap { sum in second[keyPath: rate].map { sum + $0 } }
        }
        return Throughput(
            recordsPerSecond: add(\.recordsPerSecond), bytesPerSecond: add(\.bytesPerSecond))
    }
}

/// The offsets, sizes, throughput and consumer lag of a cluster at one time.
struct UsageSample: Sendable {
    /// The maximum number of record look-ups for one group in one sample.
    private static let fetchesPerGroup = 8
    private static let lookUpTime = Duration.milliseconds(250)
    /// The maximum average rate of record timestamp look-ups. Every newly committed offset needs a new look-up.
    private static let fetchesPerSecond: Int64 = 20
    private static let firstSampleFetches = 100

    let time: Timestamp
    private let instant: Instant
    let starts: PerPartitionNumbers
    let ends: PerPartitionNumbers
    let sizes: ReplicaSizes
    private(set) var groups: [Identifier: GroupSample]
    /// The IDs of the groups that have committed an offset for each topic, sorted.
    private(set) var readers: [Identifier: [Identifier]] = [:]
    /// The throughput of each topic since the previous sample, or nil if there is no previous sample.
    private(set) var throughput: [Identifier: Throughput]?
    /// For each broker, the records per second that were appended to the partitions that the broker leads.
    private(set) var brokerRates: [Int32: Double] = [:]
    /// The recent rebalances of all groups, newest first.
    private(set) var rebalances: [(group: Identifier, rebalance: GroupHistory.Rebalance)] = []
    /// The index of the group whose record timestamps the next sample looks up first. The index rotates for fairness.
    private var nextLookUp = 0

    static func load(
        _ topology: Topology, _ listed: [ListedGroup], after previous: UsageSample?,
        using admin: Admin, _ ages: RecordTimestampCache
    ) async -> UsageSample {
        // The end offsets are read after the committed offsets, so that no lag is negative.
        let groups = await GroupSample.load(listed, using: admin)
        let starts = await PerPartitionNumbers.offsets(.earliest, of: topology.topics, using: admin)
        let ends = await PerPartitionNumbers.offsets(.latest, of: topology.topics, using: admin)
        var sample = UsageSample(
            time: SystemClock.wall(), instant: SystemClock.monotonic(), starts: starts, ends: ends,
            sizes: await ReplicaSizes.load(topology, using: admin), groups: groups)
        sample.rebalances = groups.flatMap { id, group in group.rebalances.map { (id, $0) } }
        sample.rebalances.sort { $0.rebalance.beganMs > $1.rebalance.beganMs }
        if let previous { sample.addThroughput(since: previous, topology) }
        await sample.addLag(of: listed.map(\.listing.id), after: previous, topology, ages)
        return sample
    }

    /// The number of partitions and committed offsets that the sample covers.
    func sampledEntryCount(_ topology: Topology) -> Int {
        groups.values.reduce(topology.partitionCount) { $0 + 1 + $1.committed.count }
    }

    private mutating func addThroughput(since previous: UsageSample, _ topology: Topology) {
        let seconds = Double(max(1, (instant - previous.instant).inMilliseconds)) / 1000
        var appended: [Int32: [Int64?]] = [:]
        throughput = [:]
        for topic in topology.topics {
            var (records, bytes): ([Int64?], [Int64?]) = ([], [])
            // A partition without a leader receives no records, and a new partition counts from the next sample on.
            for (number, partition) in topic.partitions.enumerated() where partition.leader >= 0 {
                let name = TopicPartition(topic.name, Int32(number))
                guard previous.ends.covers(name) else { continue }
                let count = ends.increase(of: name, since: previous.ends)
                records.append(count)
                bytes.append(sizes.ofLeaders.increase(of: name, since: previous.sizes.ofLeaders))
                appended[partition.leader, default: []].append(count)
            }
            throughput?[topic.name] = Throughput(
                recordsPerSecond: records.total.map { Double($0) / seconds },
                bytesPerSecond: bytes.total.map { Double($0) / seconds })
        }
        for broker in topology.brokers {
            brokerRates[broker.id] = appended[broker.id, default: []].total.map {
                Double($0) / seconds
            }
        }
    }

    private mutating func addLag(
        of ids: [Identifier], after previous: UsageSample?, _ topology: Topology,
        _ ages: RecordTimestampCache
    ) async {
        for id in ids {
            let topics = Set(groups[id]?.committed.map(\.partition.topic) ?? []).sorted()
            groups[id]?.topics = topics
            for topic in topics { readers[topic, default: []].append(id) }
        }
        let deadline = SystemClock.monotonic() + Self.lookUpTime
        let first = previous?.nextLookUp ?? 0
        let budget =
            previous.map {
                Int((instant - $0.instant).inMilliseconds * Self.fetchesPerSecond / 1000)
            }
            ?? Self.firstSampleFetches
        let share = min(max(1, budget / max(1, ids.count)), Self.fetchesPerGroup)
        let lastFetch = await ages.fetchCount + budget
        for step in ids.indices {
            let index = (first + step) % ids.count
            guard var group = groups[ids[index]] else { continue }
            let lag = GroupLag(group.committed, starts: starts, ends: ends)
            group.lag = group.lag ?? lag.total
            let mayFetchTimestamps =
                await ages.fetchCount < lastFetch && SystemClock.monotonic() < deadline
            if mayFetchTimestamps { nextLookUp = index + 1 }
            if group.lag == 0 {
                group.lagSeconds = 0
            } else if group.lag != nil {
                let found = await ages.lookUpRecordAges(
                    at: lag.behind, in: topology, fetchesMax: mayFetchTimestamps ? share : 0,
                    until: deadline)
                let carried = mayFetchTimestamps ? nil : previous?.groups[ids[index]]?.lagSeconds
                group.lagSeconds = found.values.max() ?? carried
            }
            groups[ids[index]] = group
        }
    }
}

struct GroupLag: Sendable {
    /// The lag in each partition whose end offset is known.
    private(set) var byPartition: [TopicPartition: Int64] = [:]
    /// The first unconsumed offset of each lagging partition, in descending order of lag.
    private(set) var behind: [(partition: TopicPartition, offset: Int64)] = []
    /// The group's total lag, or nil if the group has no offsets or the end offset of any partition is unknown.
    /// The total omits the topics that were deleted or that the user may not describe.
    private(set) var total: Int64?

    init(
        _ committed: [(partition: TopicPartition, offset: Int64)], starts: PerPartitionNumbers,
        ends: PerPartitionNumbers
    ) {
        var lagging: [(lag: Int64, partition: TopicPartition, offset: Int64)] = []
        let counted = committed.filter { $0.offset >= 0 && ends.covers($0.partition) }
        for (partition, offset) in counted {
            guard let end = ends[partition] else { continue }
            let lag = max(0, end - offset)
            byPartition[partition] = lag
            // Retention may have deleted the record at the committed offset.
            if lag > 0 { lagging.append((lag, partition, max(offset, starts[partition] ?? 0))) }
        }
        total =
            counted.isEmpty ? nil : counted.map { [byPartition] in byPartition[$0.partition] }.total
        behind = lagging.sorted { $0.lag > $1.lag }.map { ($0.partition, $0.offset) }
    }
}
