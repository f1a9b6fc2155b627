internal import Model
internal import ProducerState
internal import ServerCore

/// Tracks, per partition, the producers whose last batch was rejected. Confined to the partitions' event loop.
///
/// A producer has up to five batches in flight. The first can fail with a retriable error (not yet leader, not enough
/// replicas) that clears before the second arrives. The second batch then needs a retriable error too:
///
/// - A log that knows the producer finds a sequence gap, for which Kafka returns OUT_OF_ORDER_SEQUENCE_NUMBER.
///   librdkafka responds by bumping its epoch and renumbering the unacknowledged batches of all partitions, which
///   duplicates records that a previous leader wrote but could not acknowledge. `recordRejection` replaces that error.
/// - A log that does not know the producer finds no gap, so Kafka appends the second batch. librdkafka then reports the
///   first batch as delivered. `mayHaveOvertakenEarlierBatch` recognizes such a second batch (decision 0490).
struct RetriableErrorTracker {
    /// One producer on one partition.
    struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    /// One attempt of a producer to append a batch. A retry of the same batch is another attempt.
    struct Attempt {
        let baseSequence: Int32
        /// The partition's leader epoch when the batch arrived, or nil if this broker was not the leader.
        let leaderEpoch: LeaderEpoch?

        /// Returns true if this batch is later than `other` in the producer's order. Sequence numbers wrap from
        /// 2147483647 to 0.
        func isLater(than other: Attempt) -> Bool {
            (other.baseSequence &- baseSequence) & Int32.max > Int32.max / 2
        }
    }

    private struct Rejection {
        let reason: ErrorCode
        /// The number of later in-flight batches that may still get `reason` instead of OUT_OF_ORDER_SEQUENCE_NUMBER.
        var behind = RetriableErrorTracker.behindMax
        /// The rejected batch with the earliest sequence number. The producer is expected to retry that batch first.
        var oldest: Attempt
        /// The number of later batches that were rejected since the last attempt of `oldest`.
        var laterCount = 0
    }

    /// The maximum number of batches that a producer can have in flight after the batch that was rejected.
    static let behindMax = ProducerStateEntry.batchesMax - 1
    /// The number of entries in each of the two generations. An entry therefore survives at least this many other
    /// rejections. The tracker treats a producer whose entry was dropped as if no batch had been rejected.
    static let limit = 10_000

    private var current: [Key: Rejection] = [:]
    private var previous: [Key: Rejection] = [:]

    var isEmpty: Bool { current.isEmpty && previous.isEmpty }

    private func rejection(of key: Key) -> Rejection? { current[key] ?? previous[key] }

    /// Records that the producer's batch was rejected with `reason`, and returns the error code to send.
    mutating func recordRejection(_ key: Key, _ attempt: Attempt, for reason: ErrorCode)
        -> ErrorCode
    {
        let earlier = rejection(of: key)
        if reason == .outOfOrderSequenceNumber {
            guard var earlier, earlier.reason.retryPolicy != .fail, earlier.behind > 0 else {
                return reason
            }
            earlier.behind -= 1
            store(earlier, of: key)
            return earlier.reason
        }
        var rejection = Rejection(reason: reason, oldest: attempt)
        // A producer that sends more later batches than it can have had in flight has abandoned the oldest batch.
        if let earlier, earlier.oldest.leaderEpoch == attempt.leaderEpoch,
            attempt.isLater(than: earlier.oldest), earlier.laterCount < Self.behindMax
        {
            (rejection.oldest, rejection.laterCount) = (earlier.oldest, earlier.laterCount + 1)
        }
        store(rejection, of: key)
        return reason
    }

    /// Returns true if the producer may still have to retry a batch that precedes `attempt`. The leader calls this
    /// method if the log does not know the producer and the sequence number is not 0.
    ///
    /// After an error, a producer continues with its oldest unacknowledged batch. No batch is therefore missing if the
    /// producer returns to the oldest batch that this broker has rejected in the same leader epoch.
    ///
    /// - Parameter mayHaveUntrackedRejection: True if an earlier batch may have failed without reaching this tracker.
    func mayHaveOvertakenEarlierBatch(
        _ key: Key, _ attempt: Attempt, mayHaveUntrackedRejection: Bool
    ) -> Bool {
        guard let oldest = rejection(of: key)?.oldest else { return mayHaveUntrackedRejection }
        return oldest.leaderEpoch != attempt.leaderEpoch || attempt.isLater(than: oldest)
    }

    private mutating func store(_ rejection: Rejection, of key: Key) {
        if current.count >= Self.limit, current[key] == nil { (previous, current) = (current, [:]) }
        current[key] = rejection
    }

    /// Clears the producer's entry after one of its batches was appended, which shows that there is no sequence gap.
    mutating func recordAppend(_ key: Key) {
        current[key] = nil
        if !previous.isEmpty { previous[key] = nil }
    }
}
