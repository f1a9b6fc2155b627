internal import InternalRecords
internal import Model

extension BackupTimeline {
    /// The minimum time without a restore point that can count as an outage of the backup. This minimum applies even if
    /// restore points are configured to be much more frequent.
    static let pointDistanceMin = Duration.seconds(10)
    /// The threshold for a backup outage, as a multiple of the configured interval between restore points. A longer
    /// period without a new restore point counts as an outage.
    private static let outageFactor: Int64 = 3
    /// The key of the event that summarizes old data losses. When the `BackupTimeline` has too many events, it drops
    /// the oldest data loss events and adds their totals to this summary. This key is lower than the keys of all other
    /// events.
    private static let unlistedKey: Int64 = -1
    /// The suffix of the topics in which a Streams application deletes each record after it has processed the record.
    private static let repartitionSuffix = "-repartition"

    /// Creates the timeline as of the restore point `new`. The timeline consists of the events in `old`, plus the
    /// events found by comparing `new` with `old`.
    ///
    /// - Parameters:
    ///   - old: The previous restore point, or nil if `new` is the first. `old` can belong to an earlier backup chain.
    ///   - interval: The configured time between two restore points.
    ///   - comparison: The result of comparing the partitions in `new` with their earlier backups.
    ///   - oldestChain: The number of the oldest backup chain that still exists.
    init(
        of new: WrittenPoint, after old: WrittenPoint?, interval: Duration,
        comparison: CopyComparison, oldestChain: Int64 = .max
    ) {
        self.init()
        pointDistanceMaxMs = max(
            Self.pointDistanceMin.inMilliseconds, interval.inMilliseconds * Self.outageFactor)
        guard let old else { return }
        entries = old.state.timeline.entries
        if old.chain != new.chain {
            entries = entries.filter { $0.value.chain >= min(old.chain, oldestChain) }
        }
        var added: [Event] = []
        func add(_ kind: Event.Kind) {
            added.append(
                Event(kind: kind, chain: old.chain, before: old.clockTime, after: new.clockTime))
        }
        if (new.clockTime - old.clockTime).inMilliseconds > pointDistanceMaxMs { add(.outage) }
        if old.chain == new.chain, new.clockTime < old.clockTime { add(.clockSetBack) }
        if old.chain != new.chain || old.state.logs != new.state.logs || !comparison.rewound.isEmpty
        {
            added += Self.topicEvents(from: old, to: new, rewound: comparison.rewound)
        }
        let firstKey = (entries.keys.max() ?? Self.unlistedKey) + 1
        added += mergeRepeatedDeletions(Self.deletions(from: old, to: new), at: new.clockTime)
        for (index, event) in added.enumerated() { entries[firstKey + Int64(index)] = event }
        if entries.values.contains(where: { $0.isLoss(at: new.clockTime) }) {
            clearLosses(ofTopicsIn: new.state)
        }
        dropExcessEvents(at: new.clockTime)
    }

    private static func topicEvents(
        from old: WrittenPoint, to new: WrittenPoint, rewound: [Identifier: [EarlierCopy]]
    ) -> [Event] {
        let (oldTopics, newTopics) = (old.state.partitionsByTopic, new.state.partitionsByTopic)
        let configs: [Identifier: [String: String]]
        do {
            configs = try old.state.settings.map(MetadataRecord.init(framed:)).topicConfigs
        } catch {
            // The topic configs cannot be decoded, so continue without them. This method needs only the retention
            // settings, which determine when a warning about a topic's lost records expires. Without the settings, such
            // a warning never expires.
            //
            // Ignoring the error does not hide the damage: a restore that uses these configs reports it.
            configs = [:]
        }
        var events: [Event] = []
        for topic in Set(oldTopics.keys).union(newTopics.keys).sorted() {
            let (earlier, later) = (oldTopics[topic] ?? [], newTopics[topic] ?? [])
            var affected = old.largestCopies(of: earlier)
            let kind: Event.Kind
            if earlier.isEmpty {
                kind = .added
            } else if later.isEmpty {
                kind = .removed
            } else if earlier[0].log.topicID != later[0].log.topicID {
                kind = .recreated
            } else {
                (kind, affected) = (.rewound, rewound[topic] ?? [])
                if affected.isEmpty { continue }
            }
            var event = Event(kind, of: affected, from: old, to: new)
            (event.topic, event.topicID) = (topic, earlier.first?.log.topicID ?? .zero)
            if event.offsetCount > 0 {
                let limits = RetentionLimits(configs: configs[topic] ?? [:])
                event.lossExpiry = limits?.expiry(ofRecordAt: new.clockTime) ?? never
            }
            events.append(event)
        }
        return events
    }

    /// Returns events that describe the record deletions between the restore points `old` and `new`. A topic gets one
    /// event if either condition holds:
    ///
    /// - Some of the topic's records were deleted before their retention had expired.
    /// - Regular retention has removed more than half of the topic's offsets.
    ///
    /// The method skips the repartition topics of Streams applications, and topics that were deleted or recreated.
    private static func deletions(from old: WrittenPoint, to new: WrittenPoint) -> [Event] {
        let hasChanged = new.state.cuts.contains {
            $0.value.offsets.lowerBound != old.state.cuts[$0.key]?.offsets.lowerBound
        }
        guard hasChanged || old.chain != new.chain else { return [] }
        let newTopics = new.state.partitionsByTopic
        return old.state.partitionsByTopic.sorted { $0.key < $1.key }.compactMap { topic, earlier in
            guard let later = newTopics[topic], later[0].log.topicID == earlier[0].log.topicID,
                !topic.text.hasSuffix(repartitionSuffix)
            else { return nil }
            var removed: [EarlierCopy] = []
            var expiry = Timestamp.none
            for (earlier, later) in zip(earlier, later) {
                let start = later.cut.offsets.lowerBound
                var parts: [EarlierCopy] = []
                for var copy in old.copies(of: earlier.id) {
                    copy.offsets = copy.offsets.clamped(to: .zero..<start)
                    guard !copy.offsets.isEmpty else { continue }
                    parts.append(copy)
                    var summary = copy.summary
                    summary.update(
                        logStart: copy.offsets.lowerBound,
                        limits: new.state.retentionSummaries[later.id]?.limits)
                    let kept = summary.expiry(
                        ofRecordsBelow: start,
                        remainingBytes: new.state.remainingBytes(of: later.id),
                        now: new.clockTime)
                    expiry = max(expiry, kept ?? .none)
                }
                removed += parts.max { $0.offsetCount < $1.offsetCount }.map { [$0] } ?? []
            }
            var event = Event(
                expiry == .none ? .shortened : .deletedEarly, of: removed, from: old, to: new)
            (event.topic, event.topicID, event.lossExpiry) = (topic, earlier[0].log.topicID, expiry)
            return expiry != .none || event.offsetCount > earlier.offsetCount / 2 ? event : nil
        }
    }

    /// Merges the events for repeated record deletions in a topic, so that they do not fill the timeline. Returns the
    /// events that the caller must add to the timeline.
    ///
    /// A new event is merged with an old event that has the same topic and the same kind:
    ///
    /// - `shortened` (records deleted by retention): only the event with more deleted offsets is kept.
    /// - `deletedEarly` (records deleted before they expired): the new event replaces the old event. The two counts of
    ///   deleted offsets are added up, unless the old event's records would have expired by now. Both events must be in
    ///   the same backup chain.
    private mutating func mergeRepeatedDeletions(_ events: [Event], at time: Timestamp) -> [Event] {
        events.compactMap { event in
            let found = entries.first {
                $0.value.kind == event.kind && $0.value.topic == event.topic
                    && (event.kind == .shortened || $0.value.chain == event.chain)
            }
            guard let (key, known) = found else { return event }
            guard event.kind == .deletedEarly || event.offsetCount >= known.offsetCount else {
                return nil
            }
            entries[key] = nil
            guard known.isLoss(at: time) else { return event }
            var sum = event
            sum.before = known.before
            sum.offsetCount = known.offsetCount.addingWithinFormatLimit(event.offsetCount)
            sum.lossExpiry = max(known.lossExpiry, event.lossExpiry)
            return sum
        }
    }

    /// Stops reporting a topic's deletion as a data loss once the topic and its records are back. A deleted topic comes
    /// back when it is undeleted or restored.
    private mutating func clearLosses(ofTopicsIn state: BackupState) {
        let topics = state.partitionsByTopic
        var byID: [TopicID: [RestorePoint.Partition]] = [:]
        for partitions in topics.values where partitions[0].log.topicID != .zero {
            byID[partitions[0].log.topicID] = partitions
        }
        for (key, event) in entries where event.kind == .removed || event.kind == .recreated {
            let named = topics[event.topic] ?? []
            let isRestored = named.contains { state.retentionSummaries[$0.id]?.isRestored == true }
            guard let returned = byID[event.topicID] ?? (isRestored ? named : nil),
                returned.endOffsetSum >= event.endOffsetSum
            else { continue }
            entries[key]?.lossExpiry = .none
        }
    }

    private mutating func dropExcessEvents(at time: Timestamp) {
        guard entries.count > Self.eventsMax else { return }
        let listed = entries.sorted { $0.key < $1.key }.filter { $0.value.kind != .unlistedLosses }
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

extension BackupTimeline.Event {
    /// Creates an event which reports that records have disappeared from the source cluster. The event gives a time
    /// range for the loss: from the time of the oldest backup in `copies` to the time of the restore point `new`.
    ///
    /// - Parameter copies: The backups of the affected partitions, taken while the records still existed.
    fileprivate init(
        _ kind: Kind, of copies: [EarlierCopy], from old: WrittenPoint, to new: WrittenPoint
    ) {
        let oldest = copies.min { $0.time < $1.time }
        self.init(
            kind: kind, chain: oldest?.chain ?? old.chain, before: oldest?.time ?? old.time,
            after: new.time)
        for copy in copies {
            offsetCount = offsetCount.addingWithinFormatLimit(copy.offsetCount)
            endOffsetSum = endOffsetSum.addingWithinFormatLimit(copy.offsets.upperBound.rawValue)
        }
    }
}
