internal import InternalRecords
internal import Model

/// The committed offsets of all groups in a shard, and the pending offsets of open transactions.
struct OffsetTable: Sendable {
    typealias Partitions = [Int32: CommittedOffset]
    typealias Topics = [Identifier: Partitions]

    private(set) var groups: [Identifier: Topics] = [:]
    /// The groups that have committed offsets in each topic.
    private(set) var byTopic = TopicGroupIndex<Identifier>()
    private var pending = PendingOffsets()
    /// The number of committed offsets across all groups.
    private(set) var count = 0
    /// The number of offset records replayed so far. It provides `CommittedOffset.order`.
    private var replayed: UInt64 = 0

    /// The IDs of the groups that have committed or pending offsets.
    var groupIDs: [Identifier] {
        var ids = Array(groups.keys)
        for group in pending.groupIDs where groups[group] == nil { ids.append(group) }
        return ids
    }

    /// Returns the sorted IDs of the groups that have committed or pending offsets in any of the topics.
    func groupIDs(withOffsetsIn topics: Set<Identifier>) -> [Identifier] {
        let inTransactions = pending.groupIDs.filter { group in
            pending.topicPartitions(of: group).contains { topics.contains($0.topic) }
        }
        return Set(byTopic.groups(using: topics)).union(inTransactions).sorted()
    }

    /// Returns true if the group has committed or pending offsets.
    func has(_ group: Identifier) -> Bool { groups[group] != nil || pending.has(group) }

    func offset(of group: Identifier, _ topic: Identifier, _ partition: Int32) -> CommittedOffset? {
        groups[group]?[topic]?[partition]
    }

    /// Returns a group's committed offsets, sorted by topic and partition.
    func entries(of group: Identifier) -> [(key: OffsetCommitKey, value: CommittedOffset)] {
        (groups[group] ?? [:]).sorted { $0.key < $1.key }.flatMap { topic, partitions in
            partitions.sorted { $0.key < $1.key }.map { number, value in
                (OffsetCommitKey(group: group, topic: topic, partition: number), value)
            }
        }
    }

    // MARK: Transactions

    /// Returns true if an open transaction has a pending offset for this group and partition.
    func isPending(_ group: Identifier, _ topic: Identifier, _ partition: Int32) -> Bool {
        pending.has(group, TopicPartition(topic, partition))
    }

    /// Returns true if an open transaction has any pending offset for this group.
    func isPending(_ group: Identifier) -> Bool { pending.has(group) }

    /// Returns tombstones for a group's committed and pending offsets in `topics`, or in all topics if nil.
    func tombstones(of group: Identifier, topics: Set<Identifier>? = nil) -> [GroupRecord] {
        var topicPartitions = Set(pending.topicPartitions(of: group))
        for (topic, partitions) in groups[group] ?? [:] {
            for partition in partitions.keys {
                topicPartitions.insert(TopicPartition(topic, partition))
            }
        }
        return topicPartitions.filter { topics?.contains($0.topic) != false }.sorted().map {
            .offset(OffsetCommitKey(group: group, topic: $0.topic, partition: $0.partition), nil)
        }
    }

    /// Commits or discards a producer's pending offsets. Returns the sorted IDs of the affected groups.
    mutating func completeTransaction(_ producer: ProducerID, isCommit: Bool) -> [Identifier] {
        let taken = pending.take(producer)
        if isCommit {
            for entry in taken {
                let topicPartition = entry.topicPartition
                // Keep an offset that was written to the log after this pending one.
                let known = offset(of: entry.group, topicPartition.topic, topicPartition.partition)
                if let known, known.order > entry.offset.order { continue }
                set(entry.offset, of: entry.group, topicPartition)
            }
        }
        return Set(taken.map(\.group)).sorted()
    }

    // MARK: Replay

    /// Applies an offset commit record or its tombstone.
    ///
    /// - Parameter transaction: The producer ID, if the record is transactional.
    mutating func replay(
        _ key: OffsetCommitKey, _ value: OffsetCommitValue?, in transaction: ProducerID? = nil
    ) {
        let topicPartition = TopicPartition(key.topic, key.partition)
        guard let value else {
            remove(key)
            pending.discard(key.group, topicPartition)
            return
        }
        replayed += 1
        let offset = CommittedOffset(value, order: replayed)
        if let transaction {
            pending.add(offset, of: key.group, topicPartition, by: transaction)
        } else {
            set(offset, of: key.group, topicPartition)
        }
    }

    private mutating func set(
        _ offset: CommittedOffset, of group: Identifier, _ topicPartition: TopicPartition
    ) {
        let before = groups[group, default: [:]][topicPartition.topic, default: [:]]
            .updateValue(offset, forKey: topicPartition.partition)
        guard before == nil else { return }
        count += 1
        byTopic.set(group, uses: topicPartition.topic, true)
    }

    private mutating func remove(_ key: OffsetCommitKey) {
        guard groups[key.group]?[key.topic]?.removeValue(forKey: key.partition) != nil else {
            return
        }
        count -= 1
        if groups[key.group]?[key.topic]?.isEmpty == true {
            groups[key.group]?[key.topic] = nil
            byTopic.set(key.group, uses: key.topic, false)
        }
        if groups[key.group]?.isEmpty == true { groups[key.group] = nil }
    }
}
