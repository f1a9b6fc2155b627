internal import Bytes
internal import Compression
internal import Model
internal import Records

/// The producer's unacknowledged batches for one partition: the open batch, the closed batches and the in-flight
/// batches.
///
/// To preserve order, a batch is sent only after all earlier batches and on the same connection as those in flight. A
/// batch that needs a retry returns to the front of the queue and blocks later batches. Brokers also check sequence
/// numbers, so they reject an out-of-order batch rather than append it.
final class PartitionBatchQueue {
    /// Specifies which batches must complete before the producer can bump its epoch.
    enum EpochBump {
        /// The epoch bump waits only until no batch is in flight. This case applies if the broker has certainly not
        /// written any of the unacknowledged batches, so that resending them with new sequence numbers creates no
        /// duplicates.
        case afterInFlightBatches
        /// The producer bumps its epoch only after all batches with assigned sequence numbers have completed. An
        /// earlier bump would give these batches new sequence numbers. If such a batch is already in the log, resending
        /// it would then duplicate its records.
        case afterSequencedBatches
    }

    let partition: TopicPartition
    private let configuration: ProducerConfiguration

    private var open: RecordBatchBuilder?
    private var openTokens: [UInt64] = []
    private var openBytes = 0
    private(set) var openedAt = Instant.zero
    private var openFirstAppend: UInt64 = 0

    /// The closed batches that wait to be sent, in order. Batches to retry come first.
    private(set) var closed: [ProducerBatch] = []
    /// The in-flight batches, in sequence order.
    private(set) var inFlight: [ProducerBatch] = []
    /// The connection that carries the in-flight batches.
    var connection: ConnectionID?

    private(set) var identity: ProducerIDAndEpoch?
    private(set) var nextSequence: Int32 = 0
    private var pendingEpochBump: EpochBump?

    /// True while the queue is in the producer's `active` list. A queue is added when it receives a record and removed
    /// when it becomes idle.
    var isActive = false
    /// The time at which this partition's retry backoff ends. A leader change or a request timeout ends the backoff
    /// early.
    var notBefore = Instant.zero
    /// The time since which the metadata has not listed this partition. Either the topic was recreated with fewer
    /// partitions, or the metadata came from a lagging server.
    var missingSince: Instant?
    /// The leader epoch at the time the last batch was sent.
    var triedEpoch = LeaderEpoch.none

    init(_ partition: TopicPartition, _ configuration: ProducerConfiguration) {
        self.partition = partition
        self.configuration = configuration
    }

    var isIdle: Bool { open == nil && closed.isEmpty && inFlight.isEmpty }
    var hasOpen: Bool { open != nil }

    private var openSize: Int { open?.sizeInBytes ?? 0 }

    /// The index of the queue's oldest record, counted over all records appended to the producer.
    var oldestAppend: UInt64? {
        let batches = (inFlight + closed).map(\.firstAppend)
        return (open == nil ? batches : batches + [openFirstAppend]).min()
    }

    /// The time at which the oldest batch reaches its delivery timeout.
    var nextExpiry: Instant {
        var oldest = open == nil ? Instant.distantFuture : openedAt
        if let first = closed.first { oldest = min(oldest, first.createdAt) }
        if let first = inFlight.first { oldest = min(oldest, first.createdAt) }
        return isIdle ? .distantFuture : oldest + configuration.deliveryTimeout
    }

    // MARK: Appending

    /// Appends a record to the open batch. `size` is an upper bound on the record's encoded size.
    func append(
        key: SharedBytes?, value: SharedBytes?, headers: [RecordHeader], timestamp: Timestamp,
        size: Int, token: UInt64, number: UInt64, now: Instant
    ) {
        openBatch(for: size, number: number, now: now)
        open?.append(timestamp: timestamp, key: key, value: value, headers: headers)
        didAppend(size: size, token: token)
    }

    /// Appends a copy of a record to the open batch. `size` is an upper bound on the record's encoded size.
    func append(
        copying record: TransientRecord, size: Int, token: UInt64, number: UInt64, now: Instant
    ) {
        openBatch(for: size, number: number, now: now)
        open?.append(
            timestamp: record.timestamp, copyingKey: record.key, value: record.value,
            headers: record.headers)
        didAppend(size: size, token: token)
    }

    /// Ensures that the open batch has free space for a record of `size` bytes.
    private func openBatch(for size: Int, number: UInt64, now: Instant) {
        if open != nil, openSize + size > configuration.batchBytes { close() }
        if open == nil { start(size: size, number: number, now: now) }
    }

    private func didAppend(size: Int, token: UInt64) {
        openTokens.append(token)
        openBytes += size
        if openSize >= configuration.batchBytes { close() }
    }

    /// The cap on a batch's initial buffer capacity in bytes. The buffer grows as needed.
    private static let initialCapacityMax = 64 << 10

    private func start(size: Int, number: UInt64, now: Instant) {
        var options = RecordBatchBuilder.Options()
        options.compression = configuration.compression
        options.isTransactional = configuration.transactionalID != nil
        let capacity = max(min(configuration.batchBytes, Self.initialCapacityMax), size)
        open = RecordBatchBuilder(options, capacity: capacity + RecordBatchHeader.size)
        openTokens = []
        openBytes = 0
        openedAt = now
        openFirstAppend = number
    }

    /// Closes the open batch for appends and queues it for sending.
    func close() {
        guard let builder = open.take() else { return }
        let count = builder.recordCount
        let bytes: SharedBytes
        do {
            bytes = try builder.finish()
        } catch {
            preconditionFailure("the record batch cannot be encoded: \(error)")
        }
        closed.append(
            ProducerBatch(
                bytes: bytes, tokens: openTokens, recordCount: count, bufferBytes: openBytes,
                createdAt: openedAt, firstAppend: openFirstAppend))
        openTokens = []
    }

    // MARK: Sending

    /// Closes the open batch if no closed batch is waiting and either its linger time has passed or `skipsLinger` is
    /// true.
    func closeIfDue(now: Instant, skipsLinger: Bool) {
        guard open != nil, closed.isEmpty else { return }
        if skipsLinger || now >= openedAt + configuration.linger { close() }
    }

    /// Returns true if the first closed batch may be sent on `connection` now.
    func maySend(on connection: ConnectionID, leaderEpoch: LeaderEpoch, now: Instant) -> Bool {
        guard let first = closed.first else { return false }
        guard now >= notBefore || leaderEpoch > triedEpoch else { return false }
        guard !inFlight.isEmpty else { return true }
        guard pendingEpochBump == nil else { return false }
        guard inFlight.count < configuration.inFlightMax, self.connection == connection else {
            return false
        }
        guard let sequence = first.sequence, let last = inFlight.last?.sequence else { return true }
        return sequence.identity == last.identity
            && Self.isBefore(last.base, sequence.base)
    }

    /// Marks the first closed batch as in flight and returns it. If `identity` is given, assigns the batch a sequence
    /// number unless it already has one.
    func send(
        on connection: ConnectionID, leaderEpoch: LeaderEpoch, identity fresh: ProducerIDAndEpoch?
    ) -> ProducerBatch {
        precondition(!closed.isEmpty, "send requires a closed batch")
        let batch = closed.removeFirst()
        if let fresh, batch.sequence == nil { assignSequence(batch, fresh) }
        batch.attempts += 1
        inFlight.append(batch)
        self.connection = connection
        triedEpoch = leaderEpoch
        return batch
    }

    private func assignSequence(_ batch: ProducerBatch, _ fresh: ProducerIDAndEpoch) {
        let current = identity ?? fresh
        identity = current
        batch.assignSequence(from: nextSequence, identity: current)
        nextSequence = RecordBatchHeader.sequence(nextSequence, advancedBy: batch.recordCount)
    }

    // MARK: Responses

    /// Returns true if no earlier batch with the same producer ID and epoch is in flight or waiting for a retry.
    func isFirst(_ batch: ProducerBatch) -> Bool {
        guard let sequence = batch.sequence else { return true }
        return (inFlight + closed).allSatisfy { other in
            guard other !== batch, let earlier = other.sequence else { return true }
            guard earlier.identity == sequence.identity else { return true }
            return !Self.isBefore(earlier.base, sequence.base)
        }
    }

    /// Removes a batch that was acknowledged or has failed.
    func complete(_ batch: ProducerBatch) {
        if let index = inFlight.firstIndex(where: { $0 === batch }) {
            inFlight.remove(at: index)
        } else {
            closed.removeAll { $0 === batch }
        }
    }

    /// Requeues a batch for a retry, ahead of all later batches.
    func reenqueue(_ batch: ProducerBatch) {
        inFlight.removeAll { $0 === batch }
        batch.requestID = nil
        guard let sequence = batch.sequence else {
            let index = closed.firstIndex { $0.firstAppend > batch.firstAppend }
            closed.insert(batch, at: index ?? closed.count)
            return
        }
        let index = closed.firstIndex { other in
            guard let later = other.sequence else { return true }
            return later.identity == sequence.identity && Self.isBefore(sequence.base, later.base)
        }
        closed.insert(batch, at: index ?? closed.count)
    }

    /// Splits a batch that was rejected as too large and requeues both halves.
    func split(_ batch: ProducerBatch) {
        complete(batch)
        for half in batch.splitInHalf() { reenqueue(half) }
    }

    /// Requests a producer epoch bump, which restarts the sequence numbers at 0. The bump is needed when the broker
    /// does not know the producer's earlier sequence numbers, and has rejected a batch for that reason.
    func requestEpochBump(_ bump: EpochBump) { pendingEpochBump = bump }

    /// Performs a requested bump of the producer epoch, and resets the sequence numbers of the queued batches. Does
    /// nothing while the bump still has to wait for pending batches (see `EpochBump`).
    ///
    /// - Returns: True if the producer needs a new producer ID, because the epoch was already at its maximum. In that
    ///   case, this method sets `identity` to nil.
    func bumpEpochIfNeeded() -> Bool {
        guard let bump = pendingEpochBump, inFlight.isEmpty,
            bump == .afterInFlightBatches || closed.allSatisfy({ $0.sequence == nil })
        else { return false }
        pendingEpochBump = nil
        for batch in closed { batch.resetSequence() }
        nextSequence = 0
        identity = identity.flatMap { old in
            old.epoch == .max ? nil : ProducerIDAndEpoch(id: old.id, epoch: old.epoch + 1)
        }
        return identity == nil
    }

    /// Resets the sequence numbers for a transaction with a new producer epoch.
    func resetSequences() {
        precondition(isIdle, "all records must complete before the producer epoch changes")
        identity = nil
        nextSequence = 0
    }

    /// Requeues the batches that are in flight to a former leader. Brokers deduplicate by sequence number, so the
    /// batches can be sent to the new leader without waiting for the old leader's response.
    func reenqueueInFlight() {
        for batch in inFlight.reversed() {
            batch.requestID = nil
            batch.mayBeWritten = true
            reenqueue(batch)
        }
        notBefore = .zero
    }

    /// Removes and returns the batches whose delivery timeout has expired, in order. This includes in-flight batches,
    /// which the broker may still write.
    func takeExpired(now: Instant) -> [ProducerBatch] {
        guard now >= nextExpiry else { return [] }
        let limit = configuration.deliveryTimeout
        if open != nil, now >= openedAt + limit { close() }
        let expiredInFlight = inFlight.prefix { now >= $0.createdAt + limit }
        for batch in expiredInFlight {
            batch.requestID = nil
            batch.lastFailure = "no response arrived, so the batch may have been written"
        }
        inFlight.removeFirst(expiredInFlight.count)
        let expired = closed.prefix { now >= $0.createdAt + limit }
        closed.removeFirst(expired.count)
        return Array(expiredInFlight) + expired
    }

    /// Removes and returns all batches that are not in flight.
    func takeWaiting() -> [ProducerBatch] {
        close()
        defer { closed = [] }
        return closed
    }

    /// Removes and returns all batches when the client closes.
    func takeAll() -> [ProducerBatch] {
        close()
        defer { (closed, inFlight) = ([], []) }
        return inFlight + closed
    }

    /// Returns true if sequence number `a` precedes `b`, allowing for wraparound at 2^31. The compared batches are at
    /// most five batches apart, so `a` precedes `b` if the distance is less than half the range.
    private static func isBefore(_ a: Int32, _ b: Int32) -> Bool {
        let distance = (Int64(b) - Int64(a)) & Int64(Int32.max)
        return distance != 0 && distance < 1 << 30
    }
}
