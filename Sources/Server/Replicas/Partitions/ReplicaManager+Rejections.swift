internal import Metadata
internal import Model
internal import Records
internal import ServerCore

extension ReplicaManager {
    /// Returns the key under which `retriableErrors` tracks the producer of a batch. A rejection from the time when the
    /// broker did not know the topic's name is first moved to that key.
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
