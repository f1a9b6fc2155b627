internal import Model
internal import Ports
internal import ServerCore

extension RecordAppender {
    /// The interval at which a delayed batch checks whether its partition's log accepts appends again.
    private static let blockedLogPollInterval = Duration.milliseconds(2)

    /// Returns true if the records must wait because the leader's log is briefly blocked, for example at the end of a
    /// move between log directories. The later batches of the partition wait behind these records.
    ///
    /// The records wait instead of failing, because a Kafka broker returns no error in this situation. Even a retriable
    /// error makes KafkaJS duplicate or lose the records of other partitions. The partition rejects the batch only
    /// after the request's timeout.
    ///
    /// A transaction marker fails instead of waiting, because its coordinator retries. If the marker waited, a batch
    /// whose transaction verification completes in the meantime would be appended after the marker, and would begin a
    /// hanging transaction (KIP-890).
    func holdsWhileLogIsBlocked(
        _ part: PartitionProduceRequest, of batch: ShardProduceRequest, for partition: Partition
    ) -> Bool {
        guard partition.areAppendsBlocked, partition.leader != nil, part.end == nil,
            context.loop.now < batch.deadline
        else { return false }
        validationQueue.open(part.key)
        validationQueue.setValidating(true, part.key)
        var held = part
        held.isDequeued = true
        context.loop.scheduleTimer(at: context.loop.now + Self.blockedLogPollInterval) {
            [weak self] in
            self?.resumeAppends(with: held, of: batch)
        }
        return true
    }
}
