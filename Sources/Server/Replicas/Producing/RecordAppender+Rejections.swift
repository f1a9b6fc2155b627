internal import LogStorage
internal import Model
internal import Ports
internal import Records
internal import ServerCore

extension RecordAppender {
    /// Returns the result to send for a partition whose records were rejected. A sequence error caused by an earlier
    /// retriable error is replaced with that error.
    func rejectionOutcome(_ outcome: ProducePartitionResult, to part: PartitionProduceRequest)
        -> ProducePartitionResult
    {
        guard let header = RecordBatchHeader.idempotentHeader(part.records) else { return outcome }
        let key = replicaManager.rejectionKey(part.key, header)
        let errorCode = replicaManager.retriableErrors.recordRejection(
            of: .init(header), key, for: outcome.error,
            logEnd: replicaManager.partitions[part.key]?.log.logEndOffset ?? .zero,
            now: context.loop.now)
        guard errorCode != outcome.error else { return outcome }
        return .failure(
            errorCode,
            "An earlier batch from this producer failed with a retriable error. "
                + "Retry in sequence order.")
    }

    /// Records that `batches` were rejected because their topics are unknown, so that the broker does not accept a
    /// producer's later batches out of order.
    ///
    /// The broker assigns each partition to one of its event loops, based on the topic ID. An unknown topic has no ID
    /// yet, so this method records the rejections on every event loop that could get the partition.
    package func recordRejections(of batches: [UnknownTopicBatch]) {
        for peer in peers {
            peer.runCoalesced { appender in
                for rejected in batches {
                    // The broker will reject the producer's next batch with the error that is recorded here. The topic
                    // may exist by then, so UNKNOWN_TOPIC_OR_PARTITION could be wrong. Record NOT_LEADER_OR_FOLLOWER
                    // instead.
                    _ = appender.replicaManager.retriableErrors.recordRejection(
                        of: rejected.batch, rejected.key, for: .notLeaderOrFollower, logEnd: .zero,
                        now: appender.context.loop.now)
                }
            }
        }
    }

    /// Clears the producer's tracked error after the log has accepted its batch.
    func recordAppended(_ part: PartitionProduceRequest) {
        guard !replicaManager.retriableErrors.isEmpty,
            let header = RecordBatchHeader.idempotentHeader(part.records)
        else { return }
        let key = replicaManager.rejectionKey(part.key, header)
        replicaManager.retriableErrors.recordAppend(key)
        replicaManager.retriableErrors.removeAllIfExpired(now: context.loop.now)
    }
}
