package import Model
package import WireMessages

/// The entry of a response that holds the results for the partitions of one topic.
package protocol TopicResults {
    associatedtype Partition: PartitionResultFields
    /// The topic's name. It is empty in a version that identifies topics by ID.
    var name: Identifier { get }
    /// The topic's ID. It is zero in a version that identifies topics by name.
    var topicID: UUID { get }
    var partitions: [Partition] { get set }
}

/// The result for one partition in a `TopicResults` entry.
package protocol PartitionResultFields {
    var errorCode: ErrorCode { get }
}

extension Array where Element: TopicResults {
    /// Returns one entry for each topic, which has the partitions of all its entries.
    package var mergedByTopic: [Element] {
        combining(by: { TopicKey(name: $0.name, id: $0.topicID) }) {
            $0.partitions += $1.partitions
        }
    }

    /// Groups the results of a request that commits or deletes offsets, like Kafka's `OffsetCommitResponse.Builder`.
    ///
    /// An existing topic without partitions has no entry. If the request has an unknown topic or partition, those
    /// results come first, and the entries of a repeated topic are merged.
    package func withUnknownPartitionsFirst(topicExists: (Element) -> Bool) -> [Element] {
        func isUnknown(_ partition: Element.Partition) -> Bool {
            partition.errorCode == .unknownTopicOrPartition
                || partition.errorCode == .unknownTopicId
        }
        guard contains(where: { $0.partitions.isEmpty || $0.partitions.contains(where: isUnknown) })
        else { return self }
        var (unknown, known): ([Element], [Element]) = ([], [])
        for topic in self {
            var part = topic
            part.partitions = topic.partitions.filter(isUnknown)
            if !part.partitions.isEmpty || topic.partitions.isEmpty && !topicExists(topic) {
                unknown.append(part)
            }
            part.partitions = topic.partitions.filter { !isUnknown($0) }
            if !part.partitions.isEmpty { known.append(part) }
        }
        return unknown.isEmpty ? known : (unknown + known).mergedByTopic
    }
}

private struct TopicKey: Hashable {
    let name: Identifier
    let id: UUID
}

extension OffsetCommitResponse.OffsetCommitResponseTopic: TopicResults {}
extension OffsetCommitResponse.OffsetCommitResponsePartition: PartitionResultFields {}
extension TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic: TopicResults {}
extension TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition: PartitionResultFields {}
extension OffsetDeleteResponse.OffsetDeleteResponsePartition: PartitionResultFields {}
extension AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition:
    PartitionResultFields
{}

extension OffsetDeleteResponse.OffsetDeleteResponseTopic: TopicResults {
    package var topicID: UUID { .zero }
}

extension AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic: TopicResults {
    package var name: Identifier { topicName }
}
