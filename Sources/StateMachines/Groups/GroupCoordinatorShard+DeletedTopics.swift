internal import InternalRecords
public import Metadata
public import Model

/// The methods that retain the committed offsets of a deleted topic, and that restore these offsets when the topic is
/// undeleted (docs/design/replication.md).
///
/// Both operations compare the committed offsets with the current metadata image, instead of reacting to a single
/// metadata change. A coordinator that was not running when a topic was deleted or undeleted therefore still retains or
/// restores the offsets after the coordinator has loaded its partition.
extension GroupCoordinatorShard {
    private static let retainedOffsetsRetryBackoff = Duration.seconds(1)

    /// The number of offsets that one batch moves. Each offset has a group ID in two keys, and its metadata.
    private func offsetsPerBatch(of group: Identifier) -> Int {
        let bytes = 2 * group.utf8.count + 3 * max(settings.maxOffsetMetadataSize, 0) + 512
        return max(1, (512 << 10) / bytes)
    }

    /// Replaces the committed offsets of retained deleted topics with retained offsets. Call this before
    /// `topicsDeleted`, which removes the remaining offsets of deleted topics.
    ///
    /// - Parameters:
    ///   - changed: The deleted topics whose state has changed, or nil to examine the offsets of all topics.
    ///   - deleted: The IDs of the topics that were deleted just now, by name. They identify the offsets that an older
    ///     broker committed without a topic ID.
    public mutating func retainOffsets(
        ofDeletedTopicsIn image: MetadataImage, changed: [TopicID]? = nil,
        deleted: [Identifier: TopicID], now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            shard.retainOffsets(
                ofDeletedTopicsIn: image, changed: changed, deleted: deleted, &context)
        }
    }

    /// Commits the retained offsets of undeleted topics again, and removes the retained offsets of purged topics.
    public mutating func restoreOffsets(
        in image: MetadataImage, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in shard.restoreOffsets(in: image, &context) }
    }

    /// Schedules `retryRetainedOffsets` after a write to `__consumer_offsets` has failed, for example because the ISR
    /// was too small. No client request waits for the writes that retain or restore offsets, so the coordinator must
    /// retry these writes itself.
    mutating func scheduleRetryOfRetainedOffsets(_ context: inout GroupEventContext) {
        guard !isRetryOfRetainedOffsetsScheduled else { return }
        isRetryOfRetainedOffsetsScheduled = true
        context.setTimer(.retainedOffsets, at: context.now + Self.retainedOffsetsRetryBackoff)
    }

    /// Retains the committed offsets of deleted topics and restores the committed offsets of undeleted topics,
    /// according to the latest metadata image.
    mutating func retryRetainedOffsets(_ context: inout GroupEventContext) {
        isRetryOfRetainedOffsetsScheduled = false
        retainOffsets(ofDeletedTopicsIn: image, changed: nil, deleted: [:], &context)
        // `restoreOffsets` must see the records that `retainOffsets` has just produced, but the driver has not appended
        // these records yet. The restoration therefore waits for the next retry.
        if context.hasWritten {
            scheduleRetryOfRetainedOffsets(&context)
        } else {
            restoreOffsets(in: image, &context)
        }
    }

    private func retainOffsets(
        ofDeletedTopicsIn image: MetadataImage, changed: [TopicID]?,
        deleted: [Identifier: TopicID], _ context: inout GroupEventContext
    ) {
        // A retained offset has a record type of its own, on which an older Kafka release would fail after a rollback.
        guard image.hasDeletedTopics, image.metadataVersion.hasExtensibleCoordinatorRecords else {
            return
        }
        func retainedTopic(of offset: CommittedOffset, in name: Identifier) -> TopicID? {
            guard let id = offset.topicID == .zero ? deleted[name] : offset.topicID,
                image.topic(id) == nil
            else { return nil }
            return image.deletedTopic(id)?.id
        }
        let names = changed?.compactMap { image.deletedTopic($0)?.name } ?? offsets.byTopic.topics
        for group in offsets.byTopic.groups(using: names) {
            var moves: [[GroupRecord]] = []
            for (key, offset) in offsets.entries(of: group) {
                guard let id = retainedTopic(of: offset, in: key.topic) else { continue }
                let value = OffsetCommitValue(
                    offset: offset.offset.rawValue, leaderEpoch: offset.leaderEpoch.rawValue,
                    metadata: offset.metadata, commitTimestamp: offset.commitTime.rawValue)
                let retained = RetainedOffsetKey(
                    group: group, topicID: id.uuid, partition: key.partition)
                moves.append([.retainedOffset(retained, value), .offset(key, nil)])
            }
            write(moves: moves, of: group, &context)
        }
    }

    private func restoreOffsets(in image: MetadataImage, _ context: inout GroupEventContext) {
        for id in retainedOffsets.topicIDs {
            let deleted = image.deletedTopic(id)
            let isRestored = deleted?.restore?.phase == .restored
            let target = image.topic(isRestored ? deleted?.restoredID ?? id : id)
            guard deleted == nil || target != nil else { continue }
            let byGroup = Dictionary(grouping: retainedOffsets.entries(of: id)) { $0.key.group }
            for (group, entries) in byGroup.sorted(by: { $0.key < $1.key }) {
                let moves = entries.map { records(restoring: $0.key, $0.value, to: target) }
                write(moves: moves, of: group, &context)
            }
        }
    }

    /// Returns the records that remove a retained offset and commit it for `topic`. An offset that the group has
    /// committed for that topic in the meantime is newer, and stays.
    private func records(
        restoring key: RetainedOffsetKey, _ value: OffsetCommitValue, to topic: TopicImage?
    ) -> [GroupRecord] {
        let tombstone = GroupRecord.retainedOffset(key, nil)
        guard let topic, !shares.has(key.group),
            offsets.offset(of: key.group, topic.name, key.partition)?.topicID != topic.id
        else { return [tombstone] }
        var restored = value
        restored.topicID = topic.id.uuid
        let restoredKey = OffsetCommitKey(
            group: key.group, topic: topic.name, partition: key.partition)
        return [.offset(restoredKey, restored), tombstone]
    }

    /// Writes the records of each move in the same batch, so that a failure cannot lose an offset.
    private func write(
        moves: [[GroupRecord]], of group: Identifier, _ context: inout GroupEventContext
    ) {
        let count = offsetsPerBatch(of: group)
        for start in stride(from: 0, to: moves.count, by: count) {
            let records = Array(moves[start..<min(start + count, moves.count)].joined())
            context.write(records, then: .retainedOffsets)
        }
    }

    /// Returns the retained offset of a topic that is being restored, or has been restored, under this name. A consumer
    /// may learn of the restored topic before this coordinator has committed the offset again, and must not reset its
    /// position then.
    func offsetAwaitingRestore(
        of group: Identifier, _ topic: Identifier, _ partition: Int32
    ) -> CommittedOffset? {
        guard !retainedOffsets.isEmpty else { return nil }
        let restored = image.topicID(named: topic).flatMap { image.deletedTopic(owningLogsOf: $0) }
        guard let deleted = image.deletedTopic(restoringAs: topic) ?? restored else { return nil }
        return retainedOffsets.offset(of: group, deleted.id, partition).map {
            CommittedOffset($0, order: 0)
        }
    }
}
