internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// A *cut group*: a set of partitions whose cut must be computed together, because a transaction can span these
/// partitions (decision 0501).
///
/// Two topics are in the same cut group if one transactional producer has used both topics. A producer uses a topic by
/// writing to it or by committing consumer offsets for it. If no transactional producer has used a topic, each of its
/// partitions is a separate cut group.
struct CutGroup {
    /// The topics in the order of their names.
    var topics: [MirroredTopic]
    /// The only partition in this cut group, or nil if the group contains all partitions of `topics`.
    var partition: TopicPartition?
    var producers: Set<ProducerID> = []

    /// Divides the partitions of `topics` into cut groups, so that no transaction spans two groups.
    ///
    /// - Parameter topicsByProducer: For each transactional producer, the topics to which the producer has written or
    ///   for which it has committed consumer group offsets.
    static func all(of topics: [MirroredTopic], topicsByProducer: [ProducerID: Set<Identifier>])
        -> [CutGroup]
    {
        let byName = Dictionary(topics.map { ($0.name, $0) }) { $1 }
        var producersByTopic: [Identifier: [ProducerID]] = [:]
        for (producer, names) in topicsByProducer {
            for name in names where byName[name] != nil {
                producersByTopic[name, default: []].append(producer)
            }
        }
        var (groups, visited): ([CutGroup], Set<Identifier>) = ([], [])
        for topic in topics where !visited.contains(topic.name) {
            guard producersByTopic[topic.name] != nil else {
                groups += topic.partitionNames.map { CutGroup(topics: [topic], partition: $0) }
                continue
            }
            var (group, pending) = (CutGroup(topics: []), [topic.name])
            while let name = pending.popLast() {
                guard let member = byName[name], visited.insert(name).inserted else { continue }
                group.topics.append(member)
                for producer in producersByTopic[name] ?? []
                where group.producers.insert(producer).inserted {
                    pending += topicsByProducer[producer] ?? []
                }
            }
            group.topics.sort { $0.name < $1.name }
            groups.append(group)
        }
        return groups
    }

    /// Returns the partitions of `topic` that belong to this cut group, each with the end offset of its stored cut.
    func partitions(of topic: MirroredTopic) -> [Member] {
        (partition.map { [$0] } ?? topic.partitionNames).map {
            Member(
                name: $0, key: PartitionKey(topic.id, $0.partition),
                storedEnd: Offset(topic.state.partitions[Int($0.partition)].endOffset))
        }
    }

    struct Member {
        let name: TopicPartition
        let key: PartitionKey
        /// The end offset of the partition's cut, as currently stored in the cluster metadata.
        let storedEnd: Offset
    }
}

extension MirroredTopicState {
    /// True while the mirror is copying the topic's existing records for the first time. Until that copy is complete, a
    /// failover cannot bring the topic to a consistent state.
    ///
    /// A newly created source topic needs no such copy. If the topic did not exist yet at the time of the cut, an empty
    /// copy is already consistent, and the value is false.
    var isInFirstCopy: Bool { !hasCut && !isInCut }
}

extension MirroredTopic {
    /// The partitions of the topic, in the order of their indexes.
    package var partitionNames: [TopicPartition] {
        state.partitions.indices.map { TopicPartition(name, Int32($0)) }
    }
}
