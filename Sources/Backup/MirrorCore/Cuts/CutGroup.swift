internal import BackupCore
internal import InternalRecords
package import Metadata
package import Model

/// The partitions that share a cut (decision 0501).
///
/// A transactional producer *connects* the topics to which it has written and the topics for which it has committed
/// group offsets. Connected topics form one group. Each partition of any other topic forms a group of its own.
struct CutGroup {
    /// The topics in the order of their names.
    var topics: [MirroredTopic]
    /// The group's only partition if the group has no transactional producers, and otherwise nil.
    var partition: TopicPartition?
    var producers: Set<ProducerID> = []

    /// Divides topics into groups.
    ///
    /// - Parameter topicsByProducer: The topics that each producer connects.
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

    /// Returns the group's partitions in one of its topics, with their stored cuts.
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
        /// The end of the partition's stored cut.
        let storedEnd: Offset
    }
}

extension MirroredTopicState {
    /// True if the topic had records when the mirror began to copy it, and has no cut yet. A topic that the source has
    /// created since the mirror's newest cut was empty at that cut, and is therefore not in its first copy.
    var isInFirstCopy: Bool { !hasCut && !isInCut }
}

extension MirroredTopic {
    /// The partitions of the topic, in the order of their indexes.
    package var partitionNames: [TopicPartition] {
        state.partitions.indices.map { TopicPartition(name, Int32($0)) }
    }
}
