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
struct PassingRefusals {
    /// One producer on one partition.
    struct Key: Hashable {
        let partition: PartitionKey
        let producer: ProducerID
    }

    private struct Refusal {
        let reason: ErrorCode
        /// The number of further batches that the producer may have sent before it received the error.
        var behind = PassingRefusals.behindMax
    }

    /// The maximum number of batches in flight behind the first.
    static let behindMax = ProducerEntry.batchesMax - 1
    /// The maximum number of tracked producers. Exceeding it clears all entries, and those producers get Kafka's
    /// behavior.
    static let limit = 10_000

    private var open: [Key: Refusal] = [:]

    var isEmpty: Bool { open.isEmpty }

    /// Records that the producer's batch was rejected with `reason`, and returns the error code to send.
    ///
    /// - Parameter isBehindFirst: True if the producer's first batch arrived before this one but was never appended.
    mutating func refused(
        _ key: Key, for reason: ErrorCode, isBehindFirst: Bool = false
    ) -> ErrorCode {
        guard reason == .outOfOrderSequenceNumber else {
            open[key] = nil
            if reason.advice != .fail { note(Refusal(reason: reason), of: key) }
            return reason
        }
        let first = isBehindFirst ? Refusal(reason: .notLeaderOrFollower) : nil
        guard var refusal = open[key] ?? first, refusal.behind > 0 else { return reason }
        refusal.behind -= 1
        note(refusal, of: key)
        return refusal.reason
    }

    private mutating func note(_ refusal: Refusal, of key: Key) {
        if open.count >= Self.limit, open[key] == nil { open.removeAll() }
        open[key] = refusal
    }

    /// Clears the producer's entry after one of its batches was appended, which shows that there is no sequence gap.
    mutating func taken(_ key: Key) { open[key] = nil }
}

extension RecordAppender {
    /// Returns the result to send for a rejected part. A sequence error caused by an earlier retriable error is
    /// replaced with that error.
    func answer(_ outcome: ProduceOutcome, to part: ProducePart) -> ProduceOutcome {
        guard let key = PassingRefusals.Key(part) else { return outcome }
        let isBehindFirst = part.mustBeKnown && part.wish?.isLeaders != true
        let told = passingRefusals.refused(key, for: outcome.error, isBehindFirst: isBehindFirst)
        guard told != outcome.error else { return outcome }
        return .failure(
            told,
            "An earlier batch from this producer failed with a retriable error. "
                + "Retry in sequence order.")
    }

    /// Records that the log accepted `part`.
    func noteTaken(_ part: ProducePart) {
        guard !passingRefusals.isEmpty, let key = PassingRefusals.Key(part) else { return }
        passingRefusals.taken(key)
    }
}

extension PassingRefusals.Key {
    /// Returns nil for records without a producer ID and sequence numbers.
    fileprivate init?(_ part: ProducePart) {
        guard let header = RecordBatchHeader.numbered(part.records) else { return nil }
        self.init(partition: part.key, producer: header.producerID)
    }
}
