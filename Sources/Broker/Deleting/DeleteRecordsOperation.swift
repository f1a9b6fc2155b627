internal import Model
internal import Ports

/// The result of a DeleteRecords request for one partition.
struct DeleteRecordsResult: Sendable, Equatable {
    var error: ErrorCode = .none
    /// The lowest log start offset among the live replicas.
    var lowWatermark: Offset = .none
}

/// One partition's part of a DeleteRecords request, which is passed to that partition's event loop.
struct DeleteRecordsPartition: Sendable {
    /// Position in the operation's list of outcomes.
    let index: Int
    let key: PartitionKey
    /// Records below this offset are deleted. -1 means the high watermark.
    let offset: Offset
}

/// A DeleteRecords request in progress. It collects results from the partitions' event loops on the connection's loop.
typealias DeleteRecordsOperation = ResultCollector<DeleteRecordsResult>

/// A deletion that the leader has applied and that is waiting for the followers, like Kafka's `DelayedDeleteRecords`.
/// Confined to the partition's event loop.
final class DelayedDeleteRecords {
    /// The deletion completes when the log start offset of every live replica has reached this offset.
    let offset: Offset
    let deadline: Instant
    private let index: Int
    private let operation: LoopBound<DeleteRecordsOperation>
    private(set) var isDone = false

    init(
        _ part: DeleteRecordsPartition, upTo offset: Offset, until deadline: Instant,
        _ operation: LoopBound<DeleteRecordsOperation>
    ) {
        self.offset = offset
        self.deadline = deadline
        index = part.index
        self.operation = operation
    }

    /// Reports the outcome. A second call is ignored, because a timeout and a fetch can occur in the same loop
    /// iteration.
    func finish(_ outcome: DeleteRecordsResult) {
        guard !isDone else { return }
        isDone = true
        let index = index
        operation.run { $0.record(index, outcome) }
    }
}
