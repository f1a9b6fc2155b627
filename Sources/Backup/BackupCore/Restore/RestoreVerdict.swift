internal import InternalRecords
package import Model
internal import TextFormats

/// The predicted result of restoring one restore point: the topics that are restored, and the records that are not
/// restored although an earlier point had them. `restore`, `backup list` and `backup verify` all print this prediction.
///
/// Records are a loss if their topic or the end of their log has disappeared, or if they were deleted before the
/// topic's retention had expired. Records that regular retention or compaction has removed are not a loss.
package struct RestoreVerdict: Sendable {
    /// A topic that the restore creates.
    package struct Topic: Equatable, Sendable {
        package let name: Identifier
        package let partitionCount: Int
        /// The number of offsets that are restored in all partitions. Compacted records and transaction markers have
        /// offsets too.
        package fileprivate(set) var offsetCount: Int64
    }

    /// Offsets that the backup has skipped, because the source cluster could not serve them.
    package struct Gap: Sendable {
        package let partition: TopicPartition
        package let offsets: Range<Offset>
        /// The time of an earlier restore point that has some of these offsets, or nil if the backup never had them.
        package let earlierTime: Timestamp?
    }

    /// The topics in ascending order.
    package var topics: [Topic] {
        var missing: [Identifier: Int64] = [:]
        let ranges =
            gaps.map { ($0.partition, $0.offsets) } + lostRanges.map { ($0.partition, $0.offsets) }
        for (partition, offsets) in ranges {
            missing[partition.topic] = missing[partition.topic, default: 0]
                .addingWithinFormatLimit(offsets.upperBound - offsets.lowerBound)
        }
        return wholeTopics.map { topic in
            var topic = topic
            topic.offsetCount = max(topic.offsetCount - missing[topic.name, default: 0], 0)
            return topic
        }
    }

    /// The topics, with offset counts from which the skipped offsets (`gaps`) and the lost offsets (`lostRanges`) have
    /// not been subtracted yet.
    private let wholeTopics: [Topic]
    /// The offset ranges that the backup has skipped because the source cluster could not serve them, in ascending
    /// order.
    package let gaps: [Gap]
    /// The events in which the source cluster lost records before the restore point, oldest first. The operator must
    /// accept each loss with `--accept-loss` before a restore.
    package let losses: [BackupTimeline.Event]
    /// The events in which regular retention has removed most of a topic. These events do not stop a restore.
    package let largeRetentionDeletions: [BackupTimeline.Event]
    /// The partitions that the backup could not read for this restore point, in ascending order.
    package let unreadPartitions: [(partition: TopicPartition, unread: UnreadPartition)]
    /// The topics whose `retention.ms` has elapsed since the restore point, so that a restored cluster deletes all
    /// their records.
    package let expiredTopics: [Identifier]
    /// The offsets that are lost because backup objects are damaged. The list covers only the objects that the caller
    /// has read.
    package var lostRanges: [LostRange] = []
    private let selection: Set<Identifier>?
    /// Messages for the user that describe what the backup could not read or record. They do not stop a restore.
    package var warnings: [String]

    /// The topics whose loss the operator must accept, in ascending order. An empty name stands for older losses whose
    /// details were dropped because of the size limit of the `BackupTimeline`.
    package var topicsWithLosses: [Identifier] {
        let unread = unreadPartitions.filter { !$0.unread.wasEmpty }.map(\.partition.topic)
        let selected = unread.filter { selection?.contains($0) ?? true }
        let damaged = lostRanges.map(\.partition.topic) + gaps.map(\.partition.topic)
        return Set([losses.map(\.topic), selected, damaged, expiredTopics].joined()).sorted()
    }

    /// Predicts the result of restoring `point`.
    ///
    /// - Parameters:
    ///   - selection: The topics to restore, or nil for all topics.
    ///   - now: The current time, which determines the topics whose `retention.ms` has elapsed. Pass nil if the
    ///     restored topics get unlimited retention.
    package init(
        _ point: RestorePoint, topics selection: Set<Identifier>? = nil, now: Timestamp? = nil
    ) {
        self.selection = selection
        func isSelected(_ topic: Identifier) -> Bool { selection?.contains(topic) ?? true }
        let partitions = point.state.partitionsByTopic.filter { isSelected($0.key) }
        unreadPartitions = point.state.unreadPartitions.sorted { $0.key < $1.key }
            .filter { isSelected($0.key.topic) || $0.key.topic == TopicSelection.offsetsTopic }
            .map { (partition: $0.key, unread: $0.value) }
        gaps = point.partitions.filter { isSelected($0.log.partition.topic) }.flatMap(point.gaps)
        wholeTopics = partitions.sorted { $0.key < $1.key }.map {
            Topic(name: $0.key, partitionCount: $0.value.count, offsetCount: $0.value.offsetCount)
        }
        let events = point.state.timeline.events
        losses = events.filter {
            $0.isLoss(at: point.manifest.newestClockTime)
                && (isSelected($0.topic) || $0.kind == .unlistedLosses)
        }
        largeRetentionDeletions = events.filter { $0.kind == .shortened && isSelected($0.topic) }
        var warnings = point.state.omissions
        let configs = point.settings.topicConfigs
        let nonEmpty = wholeTopics.filter { $0.offsetCount > 0 }.map(\.name)
        expiredTopics = nonEmpty.filter { name in
            guard let now, let limits = RetentionLimits(configs: configs[name] ?? [:]) else {
                return false
            }
            return limits.expiry(ofRecordAt: point.manifest.newestClockTime) < now
        }
        let unknown = partitions.keys.sorted().filter { name in
            ConfigRecord.retentionNames.contains { configs[name]?[$0] == nil }
        }
        if !unknown.isEmpty {
            warnings.append(
                "The backup does not have the effective retention and cleanup policy of "
                    + "\(unknown.joined(separator: ", ")). Check the defaults of the new cluster before you "
                    + "start it, because they can delete restored records.")
        }
        self.warnings = warnings
    }
}

extension RestorePoint {
    fileprivate func gaps(of partition: Partition) -> [RestoreVerdict.Gap] {
        state.gaps(of: partition.id, within: partition.cut.offsets).map { offsets in
            let earlier = state.earlierCopies[partition.id]?.last { $0.hasOffset(in: [offsets]) }
            return RestoreVerdict.Gap(
                partition: partition.log.partition, offsets: offsets, earlierTime: earlier?.time)
        }
    }

    /// Throws if the backup had an outage between this restore point and `requestedTime`. This point can then lack many
    /// records that the operator expects.
    package func checkIsRecent(at requestedTime: Timestamp) throws(BackupError) {
        let limit = max(
            BackupTimeline.pointDistanceMin.inMilliseconds, state.timeline.pointDistanceMaxMs)
        guard (requestedTime - time).inMilliseconds > limit else { return }
        throw BackupError(
            "The backup cannot restore the state at \(requestedTime.iso8601), because it took no point "
                + "between \(time.iso8601) and that time."
        ).naming(nearestPoint: time)
    }
}
