internal import InternalRecords
internal import Model

extension BackupTimeline {
    /// The time between two points that is never an outage, however short the interval is.
    static let pointDistanceMin = Duration.seconds(10)
    /// A period without a point is an outage if the period exceeds the interval by this factor.
    private static let outageFactor: Int64 = 3
    /// The key of the summary event, which replaces the oldest data losses when the timeline reaches its size limit.
    /// This key is lower than the keys of all other events.
    private static let unlistedKey: Int64 = -1

    /// Computes the timeline of the point `new` by comparing that point with the previous point.
    ///
    /// - Parameters:
    ///   - old: The previous point, which can belong to an earlier chain, or nil for the first point of a backup.
    ///   - interval: The configured time between two points.
    ///   - compactedLogs: The logs of `old` that were copied again only because compaction overtook the backup.
    init(
        of new: WrittenPoint, after old: WrittenPoint?, interval: Duration,
        compactedLogs: Set<LogID>
    ) {
        self.init()
        pointDistanceMaxMs = max(
            Self.pointDistanceMin.inMilliseconds, interval.inMilliseconds * Self.outageFactor)
        guard let old else { return }
        entries = old.state.timeline.entries
        if old.chain != new.chain { entries = entries.filter { $0.value.chain >= old.chain } }
        var added: [Event] = []
        func add(_ kind: Event.Kind) {
            added.append(
                Event(kind: kind, chain: old.chain, before: old.clockTime, after: new.clockTime))
        }
        if !old.state.timeline.isRecorded { add(.timelineStarted) }
        if (new.clockTime - old.clockTime).inMilliseconds > pointDistanceMaxMs { add(.outage) }
        if old.chain == new.chain, new.clockTime < old.clockTime { add(.clockSetBack) }
        if old.chain != new.chain || old.state.logs != new.state.logs {
            added += Self.topicEvents(from: old, to: new, compactedLogs: compactedLogs)
        }
        let firstKey = (entries.keys.max() ?? Self.unlistedKey) + 1
        added += replaceSmallerShortenings(by: Self.shortenings(from: old, to: new))
        for (index, event) in added.enumerated() { entries[firstKey + Int64(index)] = event }
        if !added.isEmpty { clearLosses(ofTopicsIn: new.state) }
        dropExcessEvents(at: new.clockTime)
    }

    private static func topicEvents(
        from old: WrittenPoint, to new: WrittenPoint, compactedLogs: Set<LogID>
    ) -> [Event] {
        let (oldTopics, newTopics) = (old.state.partitionsByTopic, new.state.partitionsByTopic)
        let configs: [Identifier: [String: String]]
        do {
            configs = try old.state.settings.map(MetadataRecord.init(framed:)).topicConfigs
        } catch {
            // Without the retention configs, no loss expires. A restore of this point reports the damaged settings.
            configs = [:]
        }
        func isRewound(_ earlier: RestorePoint.Partition, _ later: RestorePoint.Partition) -> Bool {
            let isShorter = later.cut.offsets.upperBound < earlier.cut.offsets.upperBound
            // Two chains run concurrently until the new chain has a point. That point can be slightly behind the last
            // point of the old chain, unless the copy of the log started later.
            guard old.chain == new.chain else {
                return isShorter && old.clockTime < later.log.startTime
                    && new.state.unreadPartitions[later.log.partition] == nil
            }
            return later.id != earlier.id && (isShorter || !compactedLogs.contains(earlier.id))
        }
        var events: [Event] = []
        for topic in Set(oldTopics.keys).union(newTopics.keys).sorted() {
            let (earlier, later) = (oldTopics[topic] ?? [], newTopics[topic] ?? [])
            var affected = earlier
            let kind: Event.Kind
            if earlier.isEmpty {
                kind = .added
            } else if later.isEmpty {
                kind = .removed
            } else if earlier[0].log.topicID != later[0].log.topicID {
                kind = .recreated
            } else {
                kind = .rewound
                affected =
                    zip(earlier, later).filter { isRewound($0.0, $0.1) }.map(\.0)
                    + Array(earlier.dropFirst(later.count))
                if affected.isEmpty { continue }
            }
            let count = affected.offsetCount
            events.append(
                Event(
                    kind: kind, chain: old.chain, before: old.time, after: new.time, topic: topic,
                    topicID: earlier.first?.log.topicID ?? .zero, offsetCount: count,
                    endOffsetSum: affected.endOffsetSum,
                    lossExpiry: count > 0 ? expiry(configs[topic] ?? [:], new.clockTime) : .none))
        }
        return events
    }

    /// Returns an event for each topic that has lost more than half of its offsets because its log start offsets have
    /// advanced. The backup cannot distinguish an intended deletion from a wrong retention or DeleteRecords request.
    private static func shortenings(from old: WrittenPoint, to new: WrittenPoint) -> [Event] {
        let hasChanged = new.state.cuts.contains {
            $0.value.offsets.lowerBound != old.state.cuts[$0.key]?.offsets.lowerBound
        }
        guard hasChanged else { return [] }
        let newTopics = new.state.partitionsByTopic
        return old.state.partitionsByTopic.sorted { $0.key < $1.key }.compactMap { topic, earlier in
            guard let later = newTopics[topic], later[0].log.topicID == earlier[0].log.topicID
            else { return nil }
            let removed = zip(earlier, later).map { earlier, later in
                let offsets = earlier.cut.offsets
                return earlier.limited(
                    to: offsets.clamped(to: .zero..<later.cut.offsets.lowerBound))
            }.offsetCount
            guard removed > earlier.offsetCount / 2 else { return nil }
            return Event(
                kind: .shortened, chain: old.chain, before: old.time, after: new.time, topic: topic,
                topicID: earlier[0].log.topicID, offsetCount: removed)
        }
    }

    /// Keeps only the largest shortening of each topic, so that a topic with a short retention does not fill the
    /// timeline. Removes the entries that `events` replace, and returns the events to add.
    private mutating func replaceSmallerShortenings(by events: [Event]) -> [Event] {
        events.filter { event in
            guard
                let known = entries.first(where: {
                    $0.value.kind == .shortened && $0.value.topic == event.topic
                })
            else { return true }
            guard event.offsetCount >= known.value.offsetCount else { return false }
            entries[known.key] = nil
            return true
        }
    }

    /// Returns the time at which retention deletes the records that a topic with these configs has at `time`.
    private static func expiry(_ configs: [String: String], _ time: Timestamp) -> Timestamp {
        let policies = (configs["cleanup.policy"] ?? "").split { $0 == "," || $0 == " " }
        guard policies.contains("delete"), let text = configs["retention.ms"],
            let retentionMs = Int64(text), retentionMs >= 0
        else { return never }
        return min(never, Timestamp(time.rawValue + min(retentionMs, never.rawValue)))
    }

    /// Clears the losses of the topics that have returned with their records, for example after an undeletion.
    private mutating func clearLosses(ofTopicsIn state: BackupState) {
        var ends: [TopicID: Int64] = [:]
        for partitions in state.partitionsByTopic.values where partitions[0].log.topicID != .zero {
            ends[partitions[0].log.topicID] = partitions.endOffsetSum
        }
        for (key, event) in entries where event.kind != .rewound {
            guard let end = ends[event.topicID], end >= event.endOffsetSum else { continue }
            entries[key]?.lossExpiry = .none
        }
    }

    private mutating func dropExcessEvents(at time: Timestamp) {
        guard entries.count > Self.eventsMax else { return }
        let listed = entries.sorted { $0.key < $1.key }.filter {
            $0.value.kind != .unlistedLosses && $0.value.kind != .timelineStarted
        }
        let order =
            listed.filter { !$0.value.isLoss(at: time) }
            + listed.filter { $0.value.isLoss(at: time) }
        for (key, event) in order.prefix(max(0, listed.count - Self.eventsMax)) {
            entries[key] = nil
            guard event.isLoss(at: time) else { continue }
            var sum =
                entries[Self.unlistedKey]
                ?? Event(kind: .unlistedLosses, chain: 0, before: event.before, after: event.after)
            (sum.chain, sum.after) = (event.chain, event.after)
            sum.offsetCount = sum.offsetCount.addingWithinFormatLimit(event.offsetCount)
            sum.lossExpiry = max(sum.lossExpiry, event.lossExpiry)
            entries[Self.unlistedKey] = sum
        }
    }
}
