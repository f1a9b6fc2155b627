internal import Groups
internal import Metadata
internal import Model
internal import Replicas
internal import Telemetry

/// The state of a partition's log that consumer lag is computed from.
struct PartitionEnd: Sendable {
    let highWatermark: Offset
    /// The first record at or after each committed offset, as far as the leader has reported it.
    var firstRecords: [Offset: FirstRecord] = [:]

    init(highWatermark: Offset, offsets: [Offset] = [], records: [FirstRecord] = []) {
        self.highWatermark = highWatermark
        for (offset, record) in zip(offsets, records) { firstRecords[offset] = record }
    }
}

/// The builder of the consumer lag series of the groups that this broker coordinates.
///
/// Groups with members are selected before empty ones, and otherwise in name order, so that the selection is stable. A
/// group is never exported in part, because a sum over some of its partitions would understate its lag.
struct ConsumerLagSeries {
    /// The length of a group ID for which each of the group's series counts once more against the limit. A client can
    /// choose an ID of 32 KiB, and every series repeats it.
    private static let groupIDBytesPerSeries = 256

    private struct Topic {
        let name: Identifier
        let offsets: [(key: PartitionKey, committed: Offset)]
    }

    private struct Group {
        let id: Identifier
        let memberCount: Int
        let topics: [Topic]
    }

    private var groups: [Group] = []
    private var budget: SeriesBudget

    init(_ candidates: [GroupProgress], image: MetadataImage, limit: Int) {
        budget = SeriesBudget(SeriesLimits.consumerLagName, limit: limit)
        let ordered = candidates.sorted {
            ($0.memberCount > 0 ? 0 : 1, $0.id) < ($1.memberCount > 0 ? 0 : 1, $1.id)
        }
        for group in ordered {
            let count = group.offsets.values.reduce(1) { $0 + 2 + 3 * $1.count }
            let weight = 1 + group.id.utf8.count / Self.groupIDBytesPerSeries
            guard budget.admit(count, weight: weight) else { continue }
            let topics = group.offsets.compactMap { Self.topic($0.key, $0.value, in: image) }
            groups.append(Group(id: group.id, memberCount: group.memberCount, topics: topics))
        }
    }

    /// Returns the valid offsets of one topic, or nil if there are none. Clients may commit negative offsets.
    private static func topic(
        _ name: Identifier, _ committed: [Int32: CommittedOffset], in image: MetadataImage
    ) -> Topic? {
        guard let topic = image.topic(named: name) else { return nil }
        let offsets = committed.compactMap { number, value in
            value.offset >= .zero && topic.partition(number) != nil
                ? (key: PartitionKey(topic.id, number), committed: value.offset) : nil
        }
        return offsets.isEmpty ? nil : Topic(name: name, offsets: offsets)
    }

    /// The distinct committed offsets of the selected groups, by partition.
    var committedOffsets: [PartitionKey: [Offset]] {
        var distinct: [PartitionKey: Set<Offset>] = [:]
        for topic in groups.lazy.flatMap(\.topics) {
            for (key, committed) in topic.offsets { distinct[key, default: []].insert(committed) }
        }
        return distinct.mapValues { $0.sorted() }
    }

    /// Returns the series. The lag of a partition that is missing from `ends` is omitted and counted as unknown.
    func samples(_ ends: [PartitionKey: PartitionEnd], at time: Timestamp) -> [MetricSample] {
        var samples = [budget.droppedSample]
        var unknown = 0
        for group in groups {
            samples.append(
                MetricSample(MetricCatalog.groupMembers, [group.id.text], Int64(group.memberCount)))
            for topic in group.topics {
                Self.append(topic, of: group.id, ends, at: time, to: &samples)
                unknown += topic.offsets.count { ends[$0.key] == nil }
            }
        }
        return samples + [MetricSample(MetricCatalog.groupLagUnknown, [], Int64(unknown))]
    }

    private static func append(
        _ topic: Topic, of group: Identifier, _ ends: [PartitionKey: PartitionEnd],
        at time: Timestamp, to samples: inout [MetricSample]
    ) {
        let topicLabels = [group.text, topic.name.text]
        // The sums wrap instead of trapping, because a client can commit any offset.
        var offsetSum: Int64 = 0
        var lagSum: Int64? = 0
        for (key, committed) in topic.offsets {
            let labels = topicLabels + ["\(key.partition)"]
            samples.append(
                MetricSample(MetricCatalog.groupCurrentOffset, labels, committed.rawValue))
            offsetSum &+= committed.rawValue
            guard let end = ends[key] else {
                lagSum = nil
                continue
            }
            // A group may have committed past the high watermark that this scrape saw.
            let lag = max(end.highWatermark.rawValue, committed.rawValue) - committed.rawValue
            samples.append(MetricSample(MetricCatalog.groupLag, labels, lag))
            lagSum = lagSum.map { $0 &+ lag }
            let record = lag == 0 ? .absent : end.firstRecords[committed] ?? .unknown
            if let age = seconds(since: record, at: time) {
                samples.append(MetricSample(MetricCatalog.groupLagSeconds, labels, .real(age)))
            }
        }
        samples.append(MetricSample(MetricCatalog.groupCurrentOffsetSum, topicLabels, offsetSum))
        if let lagSum {
            samples.append(MetricSample(MetricCatalog.groupLagSum, topicLabels, lagSum))
        }
    }

    private static func seconds(since record: FirstRecord, at time: Timestamp) -> Double? {
        switch record {
        case .absent: 0
        case .unknown: nil
        // A producer's clock may be ahead of the broker's.
        case .written(let written): Double(max(0, time.rawValue - written.rawValue)) / 1_000
        }
    }
}
