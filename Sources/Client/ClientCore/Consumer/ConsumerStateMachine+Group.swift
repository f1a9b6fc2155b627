internal import Model

// Operations that `MembershipStateMachine` performs on the consumer's partitions.

extension ConsumerStateMachine {
    /// Marks all returned records as processed, because the application has polled again.
    mutating func markReturnedRecordsProcessed() {
        for index in cursors.indices {
            cursors[index].consumed = cursors[index].position
            cursors[index].consumedEpoch = cursors[index].positionEpoch
        }
    }

    /// Stops fetching and returning records for these partitions ahead of their revocation, and drops their buffered
    /// records. Partitions that were suspended earlier and are not listed resume at their positions.
    mutating func suspendForRevocation(_ partitions: [TopicPartition]) {
        let held = Set(partitions)
        var isChanged = false
        for index in cursors.indices {
            let isHeld = held.contains(cursors[index].partition)
            if isHeld, !cursors[index].isPendingRevocation {
                cursors[index].dropFetched()
                isChanged = true
            }
            cursors[index].isPendingRevocation = isHeld
        }
        guard isChanged else { return }
        chunks.removeAll { held.contains($0.chunk.partition) }
        recomputeBufferedBytes()
    }

    /// Returns true if the application has processed all returned records of these partitions.
    func hasProcessedRecords(of partitions: [TopicPartition]) -> Bool {
        let wanted = Set(partitions)
        return cursors.allSatisfy { cursor in
            !wanted.contains(cursor.partition) || cursor.position == .none
                || cursor.consumed == cursor.position || !cursor.hasReturnedRecords
        }
    }

    /// Removes these partitions from the assignment.
    mutating func release(_ partitions: Set<TopicPartition>, metadata: inout MetadataCache) {
        let before = Set(cursors.map(\.partition.topic))
        rememberTopicIDs(of: partitions)
        cursors.removeAll { partitions.contains($0.partition) }
        chunks.removeAll { partitions.contains($0.chunk.partition) }
        failures.removeAll { $0.partition.map { partitions.contains($0) } ?? false }
        recomputeBufferedBytes()
        let kept = Set(cursors.map(\.partition.topic))
        for topic in before.subtracting(kept).sorted() { metadata.removeTopic(topic) }
    }

    /// Adds these partitions to the assignment. Fetching starts once their committed offsets are known and the
    /// listener, if any, has handled the `assigned` event.
    mutating func add(
        _ partitions: [TopicPartition], isAwaitingListener: Bool, metadata: inout MetadataCache
    ) {
        for partition in partitions {
            var cursor = withFreshGeneration(
                PartitionPosition(awaitingCommittedOffsetOf: partition))
            cursor.isAwaitingListener = isAwaitingListener
            cursors.append(cursor)
        }
        for topic in Set(partitions.map(\.topic)).sorted() { metadata.addTopic(topic) }
    }

    /// Allows fetching from newly assigned partitions after the rebalance listener has handled the `assigned` event.
    mutating func startAssignedPartitions() {
        for index in cursors.indices { cursors[index].isAwaitingListener = false }
    }

    /// Initializes the position from the committed offset, or by `auto.offset.reset` if there is none. Does nothing if
    /// the application has already called `seek`.
    mutating func initializePosition(_ partition: TopicPartition, at offset: CommittedOffset?) {
        guard let index = index(of: partition), cursors[index].state == .awaitingCommittedOffset
        else {
            return
        }
        guard let offset else {
            // The deletion of a topic also deletes its committed offsets, so the topic may have been recreated.
            if let id = revokedTopicIDs[partition.topic] {
                (cursors[index].topicID, cursors[index].isTopicIDInherited) = (id, true)
            }
            return cursors[index].reset(to: configuration.offsetReset)
        }
        cursors[index].seek(to: offset.offset)
        cursors[index].fetchEpoch = offset.leaderEpoch
        cursors[index].positionEpoch = offset.leaderEpoch
        cursors[index].consumed = offset.offset
        cursors[index].consumedEpoch = offset.leaderEpoch
    }

    /// Returns the offsets up to which the application has processed these partitions.
    func consumedOffsets(_ partitions: [TopicPartition]) -> [TopicPartition: CommittedOffset] {
        offsets(partitions) { ($0.consumed, $0.consumedEpoch) }
    }

    /// Returns the current positions of these partitions, which include returned records that may not be processed yet.
    func currentPositions(_ partitions: [TopicPartition]) -> [TopicPartition: CommittedOffset] {
        offsets(partitions) { ($0.position, $0.positionEpoch) }
    }

    private func offsets(
        _ partitions: [TopicPartition], _ place: (PartitionPosition) -> (Offset, LeaderEpoch)
    ) -> [TopicPartition: CommittedOffset] {
        let wanted = Set(partitions)
        var found: [TopicPartition: CommittedOffset] = [:]
        for cursor in cursors where wanted.contains(cursor.partition) {
            let (offset, epoch) = place(cursor)
            guard offset != .none else { continue }
            found[cursor.partition] = CommittedOffset(offset, leaderEpoch: epoch)
        }
        return found
    }
}

extension OffsetReset {
    /// True if the reset target is a timestamp or a duration.
    var isByTime: Bool {
        switch self {
        case .timestamp, .byDuration: true
        case .earliest, .latest, .none: false
        }
    }
}
