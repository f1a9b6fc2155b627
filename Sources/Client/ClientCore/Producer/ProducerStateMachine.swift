internal import Bytes
internal import Model
internal import Records
internal import Wire
internal import WireMessages

/// The producer state machine. It partitions and batches records, builds Produce requests and handles their responses.
/// It corresponds to Kafka's `RecordAccumulator` and `Sender`.
///
/// A record goes directly into its partition's queue if the topic's metadata is known, and waits for metadata
/// otherwise. `drain` sends the ready batches: each request carries one batch per partition that the broker leads, and
/// at most `inFlightMax` requests are in flight per broker. Every record completes in exactly one `DeliveryReport`, at
/// the latest when its delivery timeout expires.
///
/// Idempotence (KIP-98) follows the Java producer with one difference. Each partition bumps its own epoch, starting
/// from the producer ID's epoch, so that a sequence error on one partition does not affect the others.
struct ProducerStateMachine {
    /// A record that waits for its topic's metadata.
    struct WaitingRecord: Sendable {
        let record: ProducerRecord
        let token: UInt64
        let size: Int
        let number: UInt64
        let timestamp: Timestamp
        let arrivedAt: Instant
        let deadline: Instant
    }

    /// The producer's state for one topic.
    struct Topic {
        let name: Identifier
        /// One batch queue for every partition that the topic has ever had.
        var queues: [PartitionBatchQueue] = []
        /// The current partition count, or 0 while it is unknown.
        var count = 0
        var available: [Int32] = []
        /// The leader of each partition, by partition number.
        var leaders: [Int32: BrokerID] = [:]
        var sticky: StickyPartitioner
        var waiting: [WaitingRecord] = []
    }

    /// An in-flight Produce request.
    struct Request {
        let node: BrokerID
        let batches: [(queue: PartitionBatchQueue, batch: ProducerBatch)]
        /// The time at which the response becomes overdue and triggers a metadata refresh.
        let overdueAt: Instant
    }

    enum ProducerIDState: Hashable, Sendable {
        case notNeeded
        /// The producer has no producer ID yet. It may send InitProducerId at or after `notBefore`.
        case unknown(notBefore: Instant, failures: Int)
        case requested(failures: Int)
        case known(ProducerIDAndEpoch)
    }

    let configuration: ProducerConfiguration
    let retry: ExponentialBackoff
    let slowResponseThreshold: Duration
    /// The earliest time at which an overdue response may trigger another metadata refresh.
    var nextOverdueCheck = Instant.zero
    var topics: [Topic] = []
    var topicIndex: [Identifier: Int] = [:]
    /// The index of the topic of the last record. Comparing names is cheaper than hashing them.
    var lastTopic = 0
    /// The partition queues that hold records. New ones are added at the end.
    var active: [PartitionBatchQueue] = []
    var requests: [UInt64: Request] = [:]
    var requestsByNode: [BrokerID: Int] = [:]
    /// The time since which each broker has accepted no request although batches wait for it. The producer tracks the
    /// times only if `partitioner.availability.timeout.ms` is set.
    var stalledSince: [BrokerID: Instant] = [:]
    var nextRequest: UInt64 = 0
    var identity: ProducerIDState
    /// The open or most recent transaction, or nil if the producer has not begun one.
    var transaction: TransactionContext?
    var random: PRNG
    /// The number of records appended to the producer so far, which is also the index of the next record.
    var appended: UInt64 = 0
    private(set) var bufferUsed = 0
    private var isBufferExhausted = false
    /// The number of records appended when the pending flush was requested. The producer does not linger during a
    /// flush, and emits `flushed` once all those records have completed.
    var flushTarget: UInt64?

    init(_ configuration: ProducerConfiguration, client: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        slowResponseThreshold = client.slowResponseThreshold
        retry = ExponentialBackoff(initial: client.retryBackoff, maximum: client.retryBackoffMax)
        identity =
            configuration.usesSequenceNumbers ? .unknown(notBefore: .zero, failures: 0) : .notNeeded
        if configuration.transactionalID != nil {
            identity = .unknown(notBefore: .distantFuture, failures: 0)
        }
    }

    // MARK: Buffer accounting

    /// Reserves buffer space for a record. Returns false if the buffer is full; the caller retries after
    /// `bufferAvailable`. An empty buffer accepts a record of any size.
    mutating func reserve(_ size: Int) -> Bool {
        guard bufferUsed == 0 || bufferUsed + size <= configuration.bufferBytes else {
            isBufferExhausted = true
            return false
        }
        bufferUsed += size
        return true
    }

    mutating func release(_ size: Int, effects: inout [ClientEffect]) {
        bufferUsed -= size
        precondition(bufferUsed >= 0, "more buffer space was released than reserved")
        guard isBufferExhausted else { return }
        isBufferExhausted = false
        effects.append(.bufferAvailable)
    }

    /// True if batches are sent without lingering, because the buffer is full or a flush or commit is pending.
    var skipsLinger: Bool {
        isBufferExhausted || flushTarget != nil || transaction?.isCommitting == true
    }

    // MARK: Completion, flush and close

    /// Completes a batch: emits its `DeliveryReport` and releases its buffer space.
    mutating func complete(
        _ batch: ProducerBatch, of queue: PartitionBatchQueue, _ outcome: DeliveryReport.Outcome,
        effects: inout [ClientEffect]
    ) {
        queue.complete(batch)
        if case .failed(let error) = outcome {
            transaction?.recordFailure(error)
            if batch.sequence != nil { transaction?.hasSequenceGap = true }
        }
        effects.append(
            .delivered(
                DeliveryReport(
                    batch: batch.bytes, partition: queue.partition, tokens: batch.tokens,
                    outcome: outcome)))
        release(batch.bufferBytes, effects: &effects)
        checkFlush(effects: &effects)
    }

    /// Sends all buffered records without lingering, and emits `flushed` when they have completed.
    mutating func flush(effects: inout [ClientEffect]) {
        flushTarget = max(flushTarget ?? 0, appended)
        checkFlush(effects: &effects)
    }

    mutating func checkFlush(effects: inout [ClientEffect]) {
        guard let target = flushTarget else { return }
        for queue in active {
            if let oldest = queue.oldestAppend, oldest < target { return }
        }
        for topic in topics {
            if let oldest = topic.waiting.first?.number, oldest < target { return }
        }
        flushTarget = nil
        effects.append(.flushed)
    }

    /// Fails all remaining records with `closed`.
    mutating func close(effects: inout [ClientEffect]) {
        for queue in active {
            for batch in queue.takeAll() {
                complete(batch, of: queue, .failed(.closed), effects: &effects)
            }
        }
        active = []
        requests = [:]
        requestsByNode = [:]
        for index in topics.indices { failWaiting(of: index, with: .closed, effects: &effects) }
        checkFlush(effects: &effects)
    }
}
