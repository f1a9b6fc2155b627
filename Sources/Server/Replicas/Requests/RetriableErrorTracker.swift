internal import Model
internal import Ports
internal import ServerCore

/// Tracks the batches from idempotent producers that this broker has recently rejected with a retriable error. Confined
/// to the event loop that owns the partitions.
///
/// A producer has up to five batches in flight. Suppose that the broker rejects batch A with a retriable error (unknown
/// topic, not yet leader, not enough replicas), and that the cause disappears before the next batch, B, arrives. The
/// broker must reject B with a retriable error too (decision 0490). Otherwise one of two problems occurs:
///
/// - If the log has state for the producer, B fails with OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch,
///   and resends the unacknowledged batches of all partitions with new sequence numbers. Records that a previous leader
///   wrote but did not acknowledge are then written twice. `recordRejection` prevents this by replacing B's error with
///   A's retriable error.
/// - If the log has no state for the producer, the broker appends B although A is missing. librdkafka then wrongly
///   reports A as delivered. `followsMissingBatch` detects this case, so that the broker can reject B.
///
/// The tracker affects only a batch whose sequence numbers directly follow the producer's last rejected batch. It never
/// affects the retry of a rejected batch.
struct RetriableErrorTracker {
    /// The topic of a rejected batch.
    enum Topic: Hashable {
        case id(TopicID)
        /// The hash of the name of a topic that the broker did not know. The tracker does not store the name itself,
        /// because a request can contain a very long name.
        case nameHash(Int)
    }

    /// One producer on one partition.
    struct Key: Hashable {
        var topic: Topic
        let partition: Int32
        let producer: ProducerID
    }

    /// The producer epoch and the sequence numbers of a batch.
    struct Batch: Sendable {
        let producerEpoch: Int16
        let baseSequence: Int32
        /// The base sequence of the producer's next batch.
        let nextSequence: Int32
    }

    private struct Rejection {
        let reason: ErrorCode
        /// The log end offset at the time when the broker rejected a batch with the error `reason`.
        let logEnd: Offset
        /// The producer's last rejected batch. This is either the batch that failed with `reason`, or a later batch
        /// that was already in flight.
        var batch: Batch
        var expiry: Instant
    }

    /// How long the tracker remembers a rejected batch. The value is librdkafka's request timeout.
    static let lifetime = Duration.seconds(60)
    /// The maximum number of entries in each of the dictionaries `current` and `previous`. An entry holds the last
    /// rejected batch of one producer on one partition.
    ///
    /// New entries go into `current`. When `current` is full, the tracker discards the entries in `previous`, and moves
    /// the entries of `current` there. An entry therefore survives at least `limit` further rejections before it is
    /// evicted.
    static let limit = 10_000

    private var current: [Key: Rejection] = [:]
    private var previous: [Key: Rejection] = [:]
    /// The time at which the newest entry expires, or nil if the tracker has stored no entry since its last reset.
    private var lastExpiry: Instant?

    var isEmpty: Bool { current.isEmpty && previous.isEmpty }

    /// Records that the broker has rejected `batch` with the error `reason`.
    ///
    /// - Parameter logEnd: The end offset of the partition's local log, or 0 if the broker has no log.
    /// - Returns: The error code to send to the producer, which is normally `reason`. If `batch` is out of order
    ///   because an earlier batch was rejected with a retriable error, the result is that retriable error.
    mutating func recordRejection(
        of batch: Batch, _ key: Key, for reason: ErrorCode, logEnd: Offset, now: Instant
    ) -> ErrorCode {
        let expiry = now + Self.lifetime
        let isSequenceGap = reason == .outOfOrderSequenceNumber
        if reason.retryPolicy != .fail, !isSequenceGap {
            store(Rejection(reason: reason, logEnd: logEnd, batch: batch, expiry: expiry), of: key)
            return reason
        }
        guard var earlier = rejection(before: batch, key, now: now) else {
            remove(key)
            return reason
        }
        (earlier.batch, earlier.expiry) = (batch, expiry)
        store(earlier, of: key)
        return isSequenceGap ? earlier.reason : reason
    }

    /// Returns true if the producer's previous batch was rejected and is certainly missing from the log. Appending
    /// `batch` would then leave a sequence gap. The leader calls this method if the log has no state for the producer.
    ///
    /// A rejection from before this broker's current leadership is ignored, because the producer may have retried
    /// successfully on another leader. The lack of producer state does not rule out such a retry, because that state
    /// can expire.
    ///
    /// - Parameter epochStart: The offset at which this broker's current leadership began.
    func followsMissingBatch(_ batch: Batch, _ key: Key, epochStart: Offset, now: Instant) -> Bool {
        rejection(before: batch, key, now: now).map { $0.logEnd >= epochStart } ?? false
    }

    /// Updates the tracker when the ID of the topic `name` becomes known. If a producer's batch was rejected before
    /// then, the tracker has stored the rejection under the topic's name. This method stores the rejection under `key`
    /// instead, which contains the topic ID.
    mutating func resolveTopic(named name: Identifier, to key: Key) {
        var unresolved = key
        unresolved.topic = .nameHash(name.hashValue)
        if let rejection = remove(unresolved) { store(rejection, of: key) }
    }

    /// Clears the producer's entry after one of its batches was appended, which shows that there is no sequence gap.
    mutating func recordAppend(_ key: Key) { remove(key) }

    /// Empties the tracker if all entries have expired. While the tracker is empty, an append does not have to look up
    /// its producer in the tracker.
    mutating func removeAllIfExpired(now: Instant) {
        if let lastExpiry, lastExpiry <= now { self = RetriableErrorTracker() }
    }

    private func rejection(before batch: Batch, _ key: Key, now: Instant) -> Rejection? {
        guard let rejection = current[key] ?? previous[key], now < rejection.expiry,
            rejection.batch.producerEpoch == batch.producerEpoch,
            rejection.batch.nextSequence == batch.baseSequence
        else { return nil }
        return rejection
    }

    private mutating func store(_ rejection: Rejection, of key: Key) {
        if current.count >= Self.limit, current[key] == nil { (previous, current) = (current, [:]) }
        current[key] = rejection
        lastExpiry = max(lastExpiry ?? rejection.expiry, rejection.expiry)
    }

    @discardableResult
    private mutating func remove(_ key: Key) -> Rejection? {
        let older = previous.isEmpty ? nil : previous.removeValue(forKey: key)
        return current.removeValue(forKey: key) ?? older
    }
}
