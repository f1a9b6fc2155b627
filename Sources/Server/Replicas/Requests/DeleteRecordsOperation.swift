package import Model
internal import Ports
package import ServerCore

/// The result of a DeleteRecords request for one partition.
package struct DeleteRecordsResult: Sendable, Equatable {
    package var error: ErrorCode = .none
    /// The lowest log start offset among the live replicas.
    package var lowWatermark: Offset = .none

    package init(error: ErrorCode = .none, lowWatermark: Offset = .none) {
        self.error = error
        self.lowWatermark = lowWatermark
    }
}

/// The data of a DeleteRecords request for one partition, which is passed to that partition's event loop.
package struct DeleteRecordsPartition: Sendable {
    /// The index of this partition's result among the results of the request.
    package let index: Int
    package let key: PartitionKey
    /// Records below this offset are deleted. -1 means the high watermark.
    package let offset: Offset

    package init(index: Int, key: PartitionKey, offset: Offset) {
        self.index = index
        self.key = key
        self.offset = offset
    }
}

/// A DeleteRecords request in progress. It collects results from the partitions' event loops on the connection's loop.
package typealias DeleteRecordsOperation = ResultCollector<DeleteRecordsResult>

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
