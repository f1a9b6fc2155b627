internal import InternalRecords
internal import Model

/// The committed offsets of deleted topics. They are invisible to clients until their topic is undeleted.
struct RetainedOffsetTable: Sendable {
    /// The offsets by deleted topic, group and partition.
    private var topics: [TopicID: [Identifier: [Int32: OffsetCommitValue]]] = [:]

    var isEmpty: Bool { topics.isEmpty }

    /// The IDs of the topics that have retained offsets, in ascending order.
    var topicIDs: [TopicID] {
        topics.keys.sorted { ($0.uuid.high, $0.uuid.low) < ($1.uuid.high, $1.uuid.low) }
    }

    func offset(of group: Identifier, _ topic: TopicID, _ partition: Int32) -> OffsetCommitValue? {
        topics[topic]?[group]?[partition]
    }

    /// Returns the retained offsets of a topic, sorted by group and partition.
    func entries(of topic: TopicID) -> [(key: RetainedOffsetKey, value: OffsetCommitValue)] {
        (topics[topic] ?? [:]).sorted { $0.key < $1.key }.flatMap { group, partitions in
            partitions.sorted { $0.key < $1.key }.map { partition, value in
                (RetainedOffsetKey(group: group, topicID: topic.uuid, partition: partition), value)
            }
        }
    }

    /// Returns tombstones for all retained offsets of a group.
    func tombstones(of group: Identifier) -> [GroupRecord] {
        topicIDs.flatMap { topic in
            (topics[topic]?[group] ?? [:]).keys.sorted().map { partition in
                GroupRecord.retainedOffset(
                    RetainedOffsetKey(group: group, topicID: topic.uuid, partition: partition), nil)
            }
        }
    }

    /// Applies a retained offset record or its tombstone.
    mutating func replay(_ key: RetainedOffsetKey, _ value: OffsetCommitValue?) {
        let topic = TopicID(key.topicID)
        topics[topic, default: [:]][key.group, default: [:]][key.partition] = value
        if topics[topic]?[key.group]?.isEmpty == true { topics[topic]?[key.group] = nil }
        if topics[topic]?.isEmpty == true { topics[topic] = nil }
    }
}
