package import Model
package import WireMessages

// Conversions for OffsetFetch and OffsetCommit, which the group member and the admin client share.

extension CommittedOffset {
    /// Returns the offsets in an OffsetFetch response, omitting partitions without a committed offset.
    package static func byPartition(
        _ group: OffsetFetchResponse.OffsetFetchResponseGroup
    ) -> [TopicPartition: CommittedOffset] {
        var found: [TopicPartition: CommittedOffset] = [:]
        for topic in group.topics {
            for entry in topic.partitions where entry.committedOffset >= 0 {
                found[TopicPartition(topic.name, entry.partitionIndex)] = CommittedOffset(
                    Offset(entry.committedOffset),
                    leaderEpoch: LeaderEpoch(entry.committedLeaderEpoch),
                    metadata: entry.metadata ?? "")
            }
        }
        return found
    }
}

extension OffsetFetchRequest {
    /// Converts partitions to the request's topic list, in ascending order.
    package static func topics(of partitions: [TopicPartition]) -> [OffsetFetchRequestTopics] {
        ConsumerProtocol.byTopic(partitions).map { topic, numbers in
            var entry = OffsetFetchRequestTopics()
            entry.name = topic
            entry.partitionIndexes = numbers
            return entry
        }
    }
}

extension OffsetCommitRequest {
    /// Converts offsets to the request's topic list, in ascending order.
    package static func topics(
        of offsets: [TopicPartition: CommittedOffset]
    ) -> [OffsetCommitRequestTopic] {
        ConsumerProtocol.byTopic(Array(offsets.keys)).map { topic, partitions in
            var entry = OffsetCommitRequestTopic()
            entry.name = topic
            entry.partitions = partitions.map { number in
                var partition = OffsetCommitRequestPartition()
                partition.partitionIndex = number
                if let offset = offsets[TopicPartition(topic, number)] {
                    partition.committedOffset = offset.offset.rawValue
                    partition.committedLeaderEpoch = offset.leaderEpoch.rawValue
                    partition.committedMetadata = offset.metadata
                }
                return partition
            }
            return entry
        }
    }
}
