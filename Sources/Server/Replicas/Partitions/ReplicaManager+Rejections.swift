internal import Metadata
internal import Model
internal import Records
internal import ServerCore

extension ReplicaManager {
    /// Returns the key under which `retriableErrors` tracks the rejected batches of this producer and partition.
    ///
    /// The key contains the topic ID. If the broker rejected a batch before it knew the topic, `retriableErrors` has
    /// stored that rejection under the topic name instead. This method also moves such an entry to the returned key.
    func rejectionKey(_ partition: PartitionKey, _ header: RecordBatchHeader)
        -> RetriableErrorTracker.Key
    {
        let key = RetriableErrorTracker.Key(partition, header)
        if let name = context.image.topic(partition.topicID)?.name {
            retriableErrors.resolveTopic(named: name, to: key)
        }
        return key
    }
}
