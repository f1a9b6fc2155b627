package import Bytes
internal import Compression
package import Model
internal import Ports
package import Records
package import Transactions

/// The result of a Produce request for one partition.
package struct ProducePartitionResult: Sendable {
    package struct RecordError: Sendable, Equatable {
        package let batchIndex: Int32
        package let message: String?
    }

    package var error: ErrorCode = .none
    package var baseOffset: Offset = .none
    /// The timestamp that the broker assigned to the records. Set only if the topic uses `LogAppendTime`.
    package var logAppendTime: Timestamp = .none
    package var logStartOffset: Offset = .none
    package var recordErrors: [RecordError] = []
    package var message: String?
    /// The leader hint that accompanies NOT_LEADER_OR_FOLLOWER (KIP-951).
    package var currentLeader: FetchPartitionResult.Leader?

    package static func failure(_ error: ErrorCode, _ message: String? = nil)
        -> ProducePartitionResult
    {
        var outcome = ProducePartitionResult()
        outcome.error = error
        outcome.message = message
        return outcome
    }
}

/// How many replicas must hold a record before it is acknowledged.
package enum RequiredAcks: Int16, Sendable {
    case none = 0
    case leader = 1
    case all = -1
}

/// The data of a Produce request for one partition, which is passed to that partition's event loop.
package struct PartitionProduceRequest: Sendable {
    /// The index of this partition's result among the results of the request.
    package let index: Int
    package let key: PartitionKey
    package let records: SharedBytes
    /// True if a coordinator wrote the batch. Such a batch may be transactional without verification.
    package var isFromCoordinator = false
    /// The verification that a producer's transactional batch needs from its transaction coordinator.
    package var verification: TransactionVerificationRequest?
    /// True once the coordinator has confirmed that the partition is part of the transaction.
    var isVerified = false
    /// A transaction marker to append instead of `records`.
    package var end: TransactionMarkerWrite?
    /// The result of background validation, for a batch that was too large to decompress on the event loop.
    var validationResult: Result<ValidatedBatch, BatchRejection>?

    /// True if this request has left its partition's queue in `OffloadedValidationQueue` and must not be queued again.
    var isDequeued = false
    /// True if the broker has loaded all schemas that were registered before this request arrived.
    var hasRefreshedSchemas = false

    package init(
        index: Int, key: PartitionKey, records: SharedBytes, isFromCoordinator: Bool = false,
        end: TransactionMarkerWrite? = nil
    ) {
        self.index = index
        self.key = key
        self.records = records
        self.isFromCoordinator = isFromCoordinator
        self.end = end
    }

    /// The estimated processing cost in uncompressed bytes. Each compressed byte counts as 64.
    var weight: Int {
        guard records.count >= RecordBatchHeader.size else { return records.count }
        let bits: Int16 = records.integer(at: RecordBatchHeader.FieldOffset.attributes)
        let isPlain = RecordBatchAttributes(rawValue: bits).assignedCodec == CompressionCodec.none
        return isPlain ? records.count : records.count * 64
    }
}

/// A transaction marker that a transaction coordinator writes to a partition.
package struct TransactionMarkerWrite: Sendable, Equatable {
    package let producerID: ProducerID
    package let producerEpoch: Int16
    /// True if the producer epoch was bumped for this marker (KIP-890). Records with that epoch belong to a later
    /// transaction.
    package var isEpochBumped = false
    package let marker: EndTransactionMarker

    package init(
        producerID: ProducerID, producerEpoch: Int16, isEpochBumped: Bool = false,
        marker: EndTransactionMarker
    ) {
        self.producerID = producerID
        self.producerEpoch = producerEpoch
        self.isEpochBumped = isEpochBumped
        self.marker = marker
    }
}

/// The partitions of a Produce request that one shard owns.
struct ShardProduceRequest: Sendable {
    let parts: [PartitionProduceRequest]
    let acknowledgement: RequiredAcks
    let version: Int16
    let deadline: Instant
    let operation: LoopBound<ProduceOperation>
}

/// A Produce request in progress. It collects the partition results from their event loops and completes when the last
/// one arrives. Confined to the connection's event loop.
package final class ProduceOperation {
    private var outcomes: [ProducePartitionResult?]
    private var missing: Int
    private let finish: ([ProducePartitionResult]) -> Void

    package init(partCount: Int, finish: @escaping ([ProducePartitionResult]) -> Void) {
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

    package func finished(_ some: [(Int, ProducePartitionResult)]) {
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

extension ShardProduceRequest {
    func with(_ parts: [PartitionProduceRequest]) -> ShardProduceRequest {
        ShardProduceRequest(
            parts: parts, acknowledgement: acknowledgement, version: version, deadline: deadline,
            operation: operation)
    }
}

/// A request to verify that a partition is part of a producer's transaction, or to add it to the transaction.
package struct TransactionVerificationRequest: Equatable, Sendable {
    package let transactionalID: Identifier
    package let producer: TransactionalProducerIdentity
    /// True if the leader must add the partition to the transaction. False if the producer has added it and the leader
    /// only verifies that.
    package let addsPartition: Bool

    package init(
        transactionalID: Identifier, producer: TransactionalProducerIdentity, addsPartition: Bool
    ) {
        self.transactionalID = transactionalID
        self.producer = producer
        self.addsPartition = addsPartition
    }
}
