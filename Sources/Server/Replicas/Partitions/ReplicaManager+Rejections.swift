internal import Metadata
internal import Model
internal import Records
internal import ServerCore

extension ReplicaManager {
    /// Returns the key under which `retriableErrors` tracks a batch's producer on this partition. If a rejection was
    /// recorded by topic name while the broker did not know the topic, this method first moves that rejection to the
    /// returned key.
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
