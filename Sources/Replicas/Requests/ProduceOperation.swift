package import Bytes
internal import Compression
package import Model
internal import Ports
package import Records
package import Transactions

/// The result of a Produce request for one partition.
package struct ProduceOutcome: Sendable {
    package struct RecordError: Sendable, Equatable {
        package let batchIndex: Int32
        package let message: String?
    }

    package var error: ErrorCode = .none
    package var baseOffset: Offset = .none
    /// Set only if the topic uses `LogAppendTime`.
    package var logAppendTime: Timestamp = .none
    package var logStartOffset: Offset = .none
    package var recordErrors: [RecordError] = []
    package var message: String?
    /// The leader hint that accompanies NOT_LEADER_OR_FOLLOWER (KIP-951).
    package var currentLeader: FetchAnswer.Leader?

    package static func failure(_ error: ErrorCode, _ message: String? = nil) -> ProduceOutcome {
        var outcome = ProduceOutcome()
        outcome.error = error
        outcome.message = message
        return outcome
    }
}

/// How many replicas must hold a record before it is acknowledged.
package enum Acknowledgement: Int16, Sendable {
    case none = 0
    case leader = 1
    case all = -1
}

/// One partition's part of a Produce request, which is passed to that partition's event loop.
package struct ProducePart: Sendable {
    /// Position in the operation's list of outcomes.
    package let index: Int
    package let key: PartitionKey
    package let records: SharedBytes
    /// True if the log must already have state for the producer, because its first batch is unacknowledged. See
    /// `FirstBatches`.
    package var mustBeKnown = false
    /// True if a coordinator wrote the batch. Such a batch may be transactional without verification.
    package var isCoordinators = false
    /// The verification that a producer's transactional batch needs from its transaction coordinator.
    package var wish: EnlistingWish?
    /// True once the coordinator has confirmed that the partition is part of the transaction.
    var isEnlisted = false
    /// A transaction marker to append instead of `records`.
    package var end: TransactionEnd?
    /// The result of background validation, for a batch that was too large to decompress on the event loop.
    var checked: Result<ValidatedBatch, BatchRejection>?

    /// True if the part has left its partition's queue in `LargeBatches` and must not be queued again.
    var isDequeued = false

    package init(
        index: Int, key: PartitionKey, records: SharedBytes, mustBeKnown: Bool = false,
        isCoordinators: Bool = false, end: TransactionEnd? = nil
    ) {
        self.index = index
        self.key = key
        self.records = records
        self.mustBeKnown = mustBeKnown
        self.isCoordinators = isCoordinators
        self.end = end
    }

    /// The estimated processing cost in uncompressed bytes. Each compressed byte counts as 64.
    var weight: Int {
        guard records.count >= RecordBatchHeader.size else { return records.count }
        let bits: Int16 = records.integer(at: RecordBatchHeader.At.attributes)
        let isPlain = RecordBatchAttributes(rawValue: bits).assignedCodec == CompressionCodec.none
        return isPlain ? records.count : records.count * 64
    }
}

/// A transaction marker that a transaction coordinator writes to a partition.
package struct TransactionEnd: Sendable, Equatable {
    package let producerID: ProducerID
    package let producerEpoch: Int16
    /// True if the producer epoch was bumped for this marker (KIP-890). Records with that epoch belong to a later
    /// transaction.
    package var hasOwnEpoch = false
    package let marker: EndTransactionMarker

    package init(
        producerID: ProducerID, producerEpoch: Int16, hasOwnEpoch: Bool = false,
        marker: EndTransactionMarker
    ) {
        self.producerID = producerID
        self.producerEpoch = producerEpoch
        self.hasOwnEpoch = hasOwnEpoch
        self.marker = marker
    }
}

/// The parts of a Produce request that one loop serves.
struct ProduceBatch: Sendable {
    let parts: [ProducePart]
    let acknowledgement: Acknowledgement
    let version: Int16
    let deadline: Instant
    let operation: LoopBound<ProduceOperation>
}

/// A Produce request in progress. It collects the partition results from their event loops and completes when the last
/// one arrives. Confined to the connection's event loop.
package final class ProduceOperation {
    private var outcomes: [ProduceOutcome?]
    private var missing: Int
    private let finish: ([ProduceOutcome]) -> Void

    package init(partCount: Int, finish: @escaping ([ProduceOutcome]) -> Void) {
        // Not `Array(repeating:)`, which looks the type up each time.
        outcomes = (0..<partCount).map { _ in nil }
        missing = partCount
        self.finish = finish
        if partCount == 0 { finish([]) }
    }

    func finished(_ index: Int, _ outcome: ProduceOutcome) {
        precondition(outcomes[index] == nil, "a partition received two results")
        outcomes[index] = outcome
        missing -= 1
        if missing == 0 { finish(outcomes.compactMap { $0 }) }
    }

    package func finished(_ some: [(Int, ProduceOutcome)]) {
        for (index, outcome) in some { finished(index, outcome) }
    }
}

/// An append that is waiting to be committed before it is acknowledged, similar to Kafka's `DelayedProduce`. Confined
/// to the partition's event loop.
final class ProduceWaiter {
    /// The records are committed when the high watermark reaches this offset.
    let requiredOffset: Offset
    let index: Int
    let operation: LoopBound<ProduceOperation>
    let outcome: ProduceOutcome
    private(set) var isDone = false
    /// Called once, when the outcome is reported.
    var finished: (() -> Void)?

    init(
        requiredOffset: Offset, index: Int, operation: LoopBound<ProduceOperation>,
        outcome: ProduceOutcome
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
        let outcome = failure.map { ProduceOutcome.failure($0) } ?? self.outcome
        operation.runGathered { $0.finished(index, outcome) }
        finished?()
        finished = nil
    }
}

extension ProduceBatch {
    func with(_ parts: [ProducePart]) -> ProduceBatch {
        ProduceBatch(
            parts: parts, acknowledgement: acknowledgement, version: version, deadline: deadline,
            operation: operation)
    }
}

/// A request to verify that a partition is part of a producer's transaction, or to add it to the transaction.
package struct EnlistingWish: Equatable, Sendable {
    package let transactionalID: Identifier
    package let producer: ProducerClaim
    /// True if the leader must add the partition to the transaction. False if the producer has added it and the leader
    /// only verifies that.
    package let isLeaders: Bool

    package init(transactionalID: Identifier, producer: ProducerClaim, isLeaders: Bool) {
        self.transactionalID = transactionalID
        self.producer = producer
        self.isLeaders = isLeaders
    }
}
