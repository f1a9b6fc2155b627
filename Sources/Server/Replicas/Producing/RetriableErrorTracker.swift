internal import Model
internal import ProducerState
internal import Records
internal import ServerCore

/// Tracks, per partition, the producers whose last batch failed with a retriable error. Confined to the partitions'
/// event loop.
///
/// A producer has up to five batches in flight. The first can fail with a retriable error (not yet leader, not enough
/// replicas) that clears before the second arrives. The log then finds a sequence gap, for which Kafka returns
/// OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka responds by bumping its epoch and renumbering the unacknowledged batches of
/// all partitions, which duplicates records that a previous leader wrote but could not acknowledge. To avoid that,
/// batches that were already in flight get the same retriable error as the first (docs/differences-from-kafka.md).
struct RetriableErrorTracker {
    /// One producer on one partition.
    struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct Rejection {
        let reason: ErrorCode
        /// The number of further batches that the producer may have sent before it received the error.
        var behind = RetriableErrorTracker.behindMax
    }

    /// The maximum number of batches that a producer can have in flight after the one that was rejected.
    static let behindMax = ProducerStateEntry.batchesMax - 1
    /// The maximum number of tracked producers. Exceeding it clears all entries, and those producers receive
    /// OUT_OF_ORDER_SEQUENCE_NUMBER as in Kafka.
    static let limit = 10_000

    private var open: [Key: Rejection] = [:]

    var isEmpty: Bool { open.isEmpty }

    /// Records that the producer's batch was rejected with `reason`, and returns the error code to send.
    ///
    /// - Parameter isBehindFirst: True if the producer's first batch arrived before this one but was never appended.
    mutating func recordRejection(
        _ key: Key, for reason: ErrorCode, isBehindFirst: Bool = false
    ) -> ErrorCode {
        guard reason == .outOfOrderSequenceNumber else {
            open[key] = nil
            if reason.retryPolicy != .fail { store(Rejection(reason: reason), of: key) }
            return reason
        }
        let first = isBehindFirst ? Rejection(reason: .notLeaderOrFollower) : nil
        guard var rejection = open[key] ?? first, rejection.behind > 0 else { return reason }
        rejection.behind -= 1
        store(rejection, of: key)
        return rejection.reason
    }

    private mutating func store(_ rejection: Rejection, of key: Key) {
        if open.count >= Self.limit, open[key] == nil { open.removeAll() }
        open[key] = rejection
    }

    /// Clears the producer's entry after one of its batches was appended, which shows that there is no sequence gap.
    mutating func recordAppend(_ key: Key) { open[key] = nil }
}

extension RecordAppender {
    /// Returns the result to send for a partition whose records were rejected. A sequence error caused by an earlier
    /// retriable error is replaced with that error.
    func rejectionOutcome(_ outcome: ProducePartitionResult, to part: PartitionProduceRequest)
        -> ProducePartitionResult
    {
        guard let key = RetriableErrorTracker.Key(part) else { return outcome }
        let isBehindFirst = part.requiresProducerState && part.verification?.addsPartition != true
        let errorCode = retriableErrors.recordRejection(
            key, for: outcome.error, isBehindFirst: isBehindFirst)
        guard errorCode != outcome.error else { return outcome }
        return .failure(
            errorCode,
            "An earlier batch from this producer failed with a retriable error. "
                + "Retry in sequence order.")
    }

    /// Clears the producer's tracked error after the log has accepted its batch.
    func recordAppended(_ part: PartitionProduceRequest) {
        guard !retriableErrors.isEmpty, let key = RetriableErrorTracker.Key(part) else { return }
        retriableErrors.recordAppend(key)
    }
}

extension RetriableErrorTracker.Key {
    /// Creates the key for the producer and partition of `part`. Returns nil if its records have no producer ID and
    /// sequence numbers.
    fileprivate init?(_ part: PartitionProduceRequest) {
        guard let header = RecordBatchHeader.idempotentHeader(part.records) else { return nil }
        self.init(partition: part.key, producer: header.producerID)
    }
}
