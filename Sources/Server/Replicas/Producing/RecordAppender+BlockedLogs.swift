internal import Model
internal import Ports
internal import ServerCore

extension RecordAppender {
    /// How often the broker checks whether a temporarily blocked log accepts appends again, while a produced batch is
    /// waiting for that log.
    private static let blockedLogPollInterval = Duration.milliseconds(2)

    /// Delays the append of a produced batch while the leader's log is briefly blocked, for example at the end of a
    /// move between log directories. Returns true if the batch was delayed. Later batches for the same partition are
    /// queued after it. If the log is still blocked when the request times out, the batch is rejected.
    ///
    /// An Apache Kafka broker returns no error in this situation, so Martlet avoids an error too. Even a retriable
    /// error makes KafkaJS duplicate or lose records that it has sent to other partitions.
    ///
    /// Transaction markers are never delayed. They fail, and the transaction coordinator retries them. A delayed marker
    /// would be unsafe: another batch could pass transaction verification during the delay, be appended after the
    /// marker, and begin a hanging transaction (KIP-890).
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
