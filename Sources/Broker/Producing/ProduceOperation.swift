internal import Bytes
internal import Compression
internal import Model
internal import Ports
internal import Records

/// What became of one partition's records in a Produce request.
struct ProduceOutcome: Sendable {
    struct RecordError: Sendable, Equatable {
        let batchIndex: Int32
        let message: String?
    }

    var error: ErrorCode = .none
    var baseOffset: Offset = .none
    /// Only with log-append time.
    var logAppendTime: Timestamp = .none
    var logStartOffset: Offset = .none
    var recordErrors: [RecordError] = []
    var message: String?
    /// Told with NOT_LEADER_OR_FOLLOWER (KIP-951).
    var currentLeader: FetchAnswer.Leader?

    static func failure(_ error: ErrorCode, _ message: String? = nil) -> ProduceOutcome {
        var outcome = ProduceOutcome()
        outcome.error = error
        outcome.message = message
        return outcome
    }
}

/// How many replicas must hold a record before it is acknowledged.
enum Acknowledgement: Int16, Sendable {
    case none = 0
    case leader = 1
    case all = -1
}

/// One partition's part of a Produce request, on its way to the partition's loop.
struct ProducePart: Sendable {
    /// Position in the operation's list of outcomes.
    let index: Int
    let key: PartitionKey
    let records: SharedBytes
    /// The log must know the producer, or the batch is not its first: see `FirstBatches`.
    var mustBeKnown = false
    /// A coordinator's batch may be of a transaction.
    var isCoordinators = false
    /// A producer's batch in a transaction: whose coordinator must know of the partition.
    var wish: EnlistingWish?
    /// It does.
    var isEnlisted = false
    /// The end of a transaction instead of records.
    var end: TransactionEnd?
    /// What was found elsewhere, of a batch that is large when it is unpacked.
    var checked: Result<ValidatedBatch, BatchRejection>?

    /// True if the part has left its partition's queue in `LargeBatches` and must not be queued again.
    var isDequeued = false

    /// How much work the records are, in bytes of plain ones: those that are packed count 64 times.
    var weight: Int {
        guard records.count >= RecordBatchHeader.size else { return records.count }
        let bits: Int16 = records.integer(at: RecordBatchHeader.At.attributes)
        let isPlain = RecordBatchAttributes(rawValue: bits).assignedCodec == CompressionCodec.none
        return isPlain ? records.count : records.count * 64
    }
}

/// How a producer's transaction ends in a partition, as its coordinator says.
struct TransactionEnd: Sendable, Equatable {
    let producerID: ProducerID
    let producerEpoch: Int16
    /// The epoch was raised for the marker (KIP-890): records that bear it are of a later transaction.
    var hasOwnEpoch = false
    let marker: EndTransactionMarker
}

/// The parts of a Produce request that one loop serves.
struct ProduceBatch: Sendable {
    let parts: [ProducePart]
    let acknowledgement: Acknowledgement
    let version: Int16
    let deadline: Instant
    let operation: LoopBound<ProduceOperation>
}

/// A Produce request under way: gathers the outcomes of its partitions, which live on several loops, and
/// answers when the last is there. Lives on the connection's loop.
final class ProduceOperation {
    private var outcomes: [ProduceOutcome?]
    private var missing: Int
    private let finish: ([ProduceOutcome]) -> Void

    init(partCount: Int, finish: @escaping ([ProduceOutcome]) -> Void) {
        // Not `Array(repeating:)`, which looks the type up each time.
        outcomes = (0..<partCount).map { _ in nil }
        missing = partCount
        self.finish = finish
        if partCount == 0 { finish([]) }
    }

    func finished(_ index: Int, _ outcome: ProduceOutcome) {
        precondition(outcomes[index] == nil, "a part has one outcome")
        outcomes[index] = outcome
        missing -= 1
        if missing == 0 { finish(outcomes.compactMap { $0 }) }
    }

    func finished(_ some: [(Int, ProduceOutcome)]) {
        for (index, outcome) in some { finished(index, outcome) }
    }
}

/// Records appended with acks=all that are not committed yet. Lives on the partition's loop.
final class ProduceWaiter {
    /// Committed when the high watermark is at or above this.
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

    /// Reports the outcome, or `failure` instead. A second call is ignored: a deadline and a commit may
    /// meet in one turn.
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

extension Shard {
    /// The weight of records that one thread has checked and written in about half a millisecond. Waking others for
    /// their share would cost up to a tenth more, so they are left asleep if this loop has nothing else to do.
    private static let soonWritten = 1 << 20

    /// Hands the parts of a request to the loops that own their partitions.
    func produce(
        _ parts: [ProducePart], _ acknowledgement: Acknowledgement, version: Int16,
        deadline: Instant, for operation: ProduceOperation
    ) {
        let bound = LoopBound(operation, on: loop)
        let isSoonWritten = parts.reduce(0) { $0 + $1.weight } <= Self.soonWritten
        for (owner, parts) in node.byShard(parts, \.key) {
            let batch = ProduceBatch(
                parts: parts, acknowledgement: acknowledgement, version: version,
                deadline: deadline, operation: bound)
            if isSoonWritten {
                peers[owner].runGathered { $0.produce(batch) }
            } else {
                peers[owner].run { $0.produce(batch) }
            }
        }
    }
}
