internal import Model

extension ProducerStateMachine {
    /// The part of a transaction's state that affects batching and sending. `TransactionManager` maintains it.
    struct TransactionContext {
        /// The partitions that the coordinator has added to the transaction. Only these may receive batches. Nil with
        /// transaction version 2, in which the leader adds the partition (KIP-890).
        var addedPartitions: Set<TopicPartition>?
        /// True while a commit waits for the remaining records.
        var isCommitting = false
        /// The error of the transaction's first failed record. No further batch is sent once it is set.
        var failure: ClientError?
        /// True if a batch failed after it was assigned a sequence number. The epoch must then be bumped.
        var hasSequenceGap = false

        func allowsSending(to partition: TopicPartition) -> Bool {
            failure == nil && addedPartitions?.contains(partition) != false
        }

        mutating func recordFailure(_ error: ClientError) {
            if failure == nil { failure = error }
        }
    }

    /// True if every appended record has completed.
    var isDrained: Bool { bufferUsed == 0 }

    /// The partitions that have records but have not been added to the transaction, in ascending order.
    var partitionsToAdd: [TopicPartition] {
        guard let added = transaction?.addedPartitions else { return [] }
        return active.filter { !$0.isIdle && !added.contains($0.partition) }.map(\.partition)
            .sorted()
    }

    /// Switches to a new producer ID or epoch, which restarts all sequence numbers. The producer must be drained.
    mutating func setTransactionalIdentity(_ producer: ProducerIDAndEpoch) {
        for topic in topics {
            for queue in topic.queues { queue.resetSequences() }
        }
        identity = .known(producer)
        transaction?.hasSequenceGap = false
    }

    /// Fails all records that are not in flight.
    mutating func failUnsent(with error: ClientError, effects: inout [ClientEffect]) {
        for queue in active { failWaiting(in: queue, with: error, effects: &effects) }
        for index in topics.indices { failWaiting(of: index, with: error, effects: &effects) }
    }
}
