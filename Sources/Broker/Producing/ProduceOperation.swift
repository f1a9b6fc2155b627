internal import Bytes
internal import Compression
internal import Model
internal import Ports
internal import Records

/// The result of a Produce request for one partition.
struct ProducePartitionResult: Sendable {
    struct RecordError: Sendable, Equatable {
        let batchIndex: Int32
        let message: String?
    }

    var error: ErrorCode = .none
    var baseOffset: Offset = .none
    /// Set only if the topic uses `LogAppendTime`.
    var logAppendTime: Timestamp = .none
    var logStartOffset: Offset = .none
    var recordErrors: [RecordError] = []
    var message: String?
    /// The leader hint that accompanies NOT_LEADER_OR_FOLLOWER (KIP-951).
    var currentLeader: FetchPartitionResult.Leader?

    static func failure(_ error: ErrorCode, _ message: String? = nil) -> ProducePartitionResult {
        var outcome = ProducePartitionResult()
        outcome.error = error
        outcome.message = message
        return outcome
    }
}

/// How many replicas must hold a record before it is acknowledged.
enum RequiredAcks: Int16, Sendable {
    case none = 0
    case leader = 1
    case all = -1
}

/// One partition's part of a Produce request, which is passed to that partition's event loop.
struct PartitionProduceRequest: Sendable {
    /// Position in the operation's list of outcomes.
    let index: Int
    let key: PartitionKey
    let records: SharedBytes
    /// True if the log must already have state for the producer, because its first batch is unacknowledged. See
    /// `UnackedFirstBatches`.
    var requiresProducerState = false
    /// True if a coordinator wrote the batch. Such a batch may be transactional without verification.
    var isFromCoordinator = false
    /// The verification that a producer's transactional batch needs from its transaction coordinator.
    var verification: TransactionVerificationRequest?
    /// True once the coordinator has confirmed that the partition is part of the transaction.
    var isVerified = false
    /// A transaction marker to append instead of `records`.
    var end: TransactionMarkerWrite?
    /// The result of background validation, for a batch that was too large to decompress on the event loop.
    var validationResult: Result<ValidatedBatch, BatchRejection>?

    /// True if the part has left its partition's queue in `OffloadedValidationQueue` and must not be queued again.
    var isDequeued = false

    /// The estimated processing cost in uncompressed bytes. Each compressed byte counts as 64.
    var weight: Int {
        guard records.count >= RecordBatchHeader.size else { return records.count }
        let bits: Int16 = records.integer(at: RecordBatchHeader.FieldOffset.attributes)
        let isPlain = RecordBatchAttributes(rawValue: bits).assignedCodec == CompressionCodec.none
        return isPlain ? records.count : records.count * 64
    }
}

/// A transaction marker that a transaction coordinator writes to a partition.
struct TransactionMarkerWrite: Sendable, Equatable {
    let producerID: ProducerID
    let producerEpoch: Int16
    /// True if the producer epoch was bumped for this marker (KIP-890). Records with that epoch belong to a later
    /// transaction.
    var isEpochBumped = false
    let marker: EndTransactionMarker
}

/// The parts of a Produce request that one loop serves.
struct ShardProduceRequest: Sendable {
    let parts: [PartitionProduceRequest]
    let acknowledgement: RequiredAcks
    let version: Int16
    let deadline: Instant
    let operation: LoopBound<ProduceOperation>
}

/// A Produce request in progress. It collects the partition results from their event loops and completes when the last
/// one arrives. Confined to the connection's event loop.
final class ProduceOperation {
    private var outcomes: [ProducePartitionResult?]
    private var missing: Int
    private let finish: ([ProducePartitionResult]) -> Void

    init(partCount: Int, finish: @escaping ([ProducePartitionResult]) -> Void) {
        // Not `Array(repeating:)`, which looks the type up each time.
        outcomes = (0..<partCount).map { _ in nil }
        missing = partCount
        self.finish = finish
        if partCount == 0 { finish([]) }
    }

    func finished(_ index: Int, _ outcome: ProducePartitionResult) {
        precondition(outcomes[index] == nil, "a partition received two results")
        outcomes[index] = outcome
        missing -= 1
        if missing == 0 { finish(outcomes.compactMap { $0 }) }
    }

    func finished(_ some: [(Int, ProducePartitionResult)]) {
        for (index, outcome) in some { finished(index, outcome) }
    }
}

/// An append that is waiting to be committed before it is acknowledged, similar to Kafka's `DelayedProduce`. Confined
/// to the partition's event loop.
final class DelayedProduce {
    /// The records are committed when the high watermark reaches this offset.
    let requiredOffset: Offset
    let index: Int
    let operation: LoopBound<ProduceOperation>
    let outcome: ProducePartitionResult
    private(set) var isDone = false
    /// Called once, when the outcome is reported.
    var finished: (() -> Void)?

    init(
        requiredOffset: Offset, index: Int, operation: LoopBound<ProduceOperation>,
        outcome: ProducePartitionResult
    ) {
        self.requiredOffset = requiredOffset
        self.index = index
        self.operation = operation
        self.outcome = outcome
    }

    /// Reports the outcome, or `failure` if given. A second call is ignored, because a timeout and a commit can occur
    /// in the same loop iteration.
    func finish(failure: ErrorCode? = nil) {
        guard !isDone else { return }
        isDone = true
        let index = self.index
        let outcome = failure.map { ProducePartitionResult.failure($0) } ?? self.outcome
        operation.runCoalesced { $0.finished(index, outcome) }
        finished?()
        finished = nil
    }
}

extension Shard {
    /// The record weight that one thread validates and writes in about half a millisecond. Up to this weight, other
    /// threads are not woken if this loop is otherwise idle, because waking them would cost up to 10% more.
    private static let smallRequestWeightMax = 1 << 20

    /// Hands the parts of a request to the loops that own their partitions.
    func produce(
        _ parts: [PartitionProduceRequest], _ acknowledgement: RequiredAcks, version: Int16,
        deadline: Instant, for operation: ProduceOperation
    ) {
        let bound = LoopBound(operation, on: loop)
        let isSmallRequest = parts.reduce(0) { $0 + $1.weight } <= Self.smallRequestWeightMax
        for (owner, parts) in node.byShard(parts, \.key) {
            let batch = ShardProduceRequest(
                parts: parts, acknowledgement: acknowledgement, version: version,
                deadline: deadline, operation: bound)
            if isSmallRequest {
                peers[owner].runCoalesced { $0.produce(batch) }
            } else {
                peers[owner].run { $0.produce(batch) }
            }
        }
    }
}
