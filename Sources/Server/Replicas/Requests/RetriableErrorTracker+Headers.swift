package import Model
package import Records
internal import ServerCore

extension RetriableErrorTracker.Key {
    init(_ partition: PartitionKey, _ header: RecordBatchHeader) {
        self.init(
            topic: .id(partition.topicID), partition: partition.partition,
            producer: header.producerID)
    }
}

extension RetriableErrorTracker.Batch {
    init(_ header: RecordBatchHeader) {
        self.init(
            producerEpoch: header.producerEpoch, baseSequence: header.baseSequence,
            nextSequence: RecordBatchHeader.sequence(header.lastSequence, advancedBy: 1))
    }
}

/// An idempotent producer's batch that the Produce handler has rejected because the broker did not know its topic.
package struct UnknownTopicBatch: Sendable {
    let key: RetriableErrorTracker.Key
    let batch: RetriableErrorTracker.Batch

    /// Creates the description of a rejected batch from the batch's `header`.
    ///
    /// - Parameter id: The topic ID in the Produce request, or nil if the request identifies the topic by `name`.
    package init(id: TopicID?, name: Identifier, partition: Int32, header: RecordBatchHeader) {
        key = RetriableErrorTracker.Key(
            topic: id.map { .id($0) } ?? .nameHash(name.hashValue), partition: partition,
            producer: header.producerID)
        batch = RetriableErrorTracker.Batch(header)
    }
}
