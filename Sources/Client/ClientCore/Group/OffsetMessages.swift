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
        ConsumerProtocol.byTopic(partitions).map { .init(name: $0, partitionIndexes: $1) }
    }
}

extension OffsetCommitRequest {
    /// Converts offsets to the request's topic list, in ascending order.
    package static func topics(
        of offsets: [TopicPartition: CommittedOffset]
    ) -> [OffsetCommitRequestTopic] {
        ConsumerProtocol.byTopic(Array(offsets.keys)).map { topic, numbers in
            .init(
                name: topic,
                partitions: numbers.compactMap { number in
                    offsets[TopicPartition(topic, number)].map {
                        .init(
                            partitionIndex: number, committedOffset: $0.offset.rawValue,
                            committedLeaderEpoch: $0.leaderEpoch.rawValue,
                            committedMetadata: $0.metadata)
                    }
                })
        }
    }
}
