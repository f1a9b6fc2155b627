internal import Model
internal import Records
internal import Replication
internal import ServerCore

extension RecordAppender {
    /// Returns the result to send for a partition whose records were rejected. A sequence error caused by an earlier
    /// retriable error is replaced with that error.
    func rejectionOutcome(_ outcome: ProducePartitionResult, to part: PartitionProduceRequest)
        -> ProducePartitionResult
    {
        guard let header = RecordBatchHeader.idempotentHeader(part.records) else { return outcome }
        let key = RetriableErrorTracker.Key(partition: part.key, producer: header.producerID)
        let attempt = RetriableErrorTracker.Attempt(
            baseSequence: header.baseSequence,
            leaderEpoch: replicaManager.partitions[part.key]?.leader?.leaderEpoch)
        let errorCode = replicaManager.retriableErrors.recordRejection(
            key, attempt, for: outcome.error)
        guard errorCode != outcome.error else { return outcome }
        return .failure(
            errorCode,
            "An earlier batch from this producer failed with a retriable error. "
                + "Retry in sequence order.")
    }

    /// Returns the result that makes the producer of `part` continue with its oldest unacknowledged batch.
    func retryOutcome(for part: PartitionProduceRequest) -> ProducePartitionResult {
        let message =
            "The partition has no state for this producer, so an earlier batch may be missing. "
            + "Retry in sequence order."
        return rejectionOutcome(.failure(.notLeaderOrFollower, message), to: part)
    }

    /// Clears the producer's tracked error after the log has accepted its batch.
    func recordAppended(_ part: PartitionProduceRequest) {
        guard !replicaManager.retriableErrors.isEmpty,
            let header = RecordBatchHeader.idempotentHeader(part.records)
        else { return }
        replicaManager.retriableErrors.recordAppend(
            .init(partition: part.key, producer: header.producerID))
    }
}
