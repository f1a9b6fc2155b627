internal import Health
internal import Model
internal import Ports
internal import Replication
internal import ServerCore

extension Partition {
    /// Reports a failed write to the health model, unless the producer has caused the error or has chosen the wrong
    /// broker.
    func writeFailed(_ result: ProducePartitionResult) {
        let isBrokersFault = [.kafkaStorageError, .notEnoughReplicas, .notLeaderOrFollower]
            .contains(result.error)
        if isBrokersFault { record(.write, result.error, result.message) }
    }

    /// Reports a consumer's failed read to the health model, unless the consumer has caused the error.
    func readFailed(_ error: ErrorCode, at offset: Offset) {
        let isBrokersFault = [.kafkaStorageError, .corruptMessage, .notLeaderOrFollower]
            .contains(error)
        if isBrokersFault { record(.read, error, "offset \(offset.rawValue)") }
    }

    private func record(
        _ operation: FailingRequests.Operation, _ error: ErrorCode, _ detail: String?
    ) {
        guard assigned.leader == context.nodeID else { return }
        let cause = error.name + (detail.map { " (\($0))" } ?? "")
        context.node.health.withRequestFailures {
            $0.recordFailure(of: operation, in: name, cause: cause, at: context.loop.now)
        }
    }
}
