internal import Configuration
package import Health
internal import LogStorage
package import Model
internal import Ports
internal import Replication
internal import ServerCore

extension Partition {
    /// Records a failed write for the health checks.
    ///
    /// Some errors may be the producer's fault rather than the broker's. The health checks stop reporting such an error
    /// as soon as another write to the partition succeeds.
    func writeFailed(_ result: ProducePartitionResult) {
        let isBrokersFault = [.kafkaStorageError, .notEnoughReplicas, .notLeaderOrFollower]
            .contains(result.error)
        if isBrokersFault { return record(.write, result.error, result.message) }
        guard assigned.leader == context.nodeID, !isOffline, let origin = result.error.failureOrigin
        else { return }
        let cause = result.error.name + (result.message.map { " (\($0))" } ?? "")
        var failure = Failure(.partition, name.description, origin: origin, cause: cause)
        failure.logEnd = log.logEndOffset
        context.node.health.withSustainedFailures { $0.record(failure, at: context.loop.now) }
    }

    /// Records a consumer's failed read for the health checks, unless the consumer has caused the error.
    func readFailed(_ error: ErrorCode, at offset: Offset) {
        let isBrokersFault = [.kafkaStorageError, .corruptMessage, .notLeaderOrFollower]
            .contains(error)
        if isBrokersFault { record(.read, error, "offset \(offset.rawValue)") }
    }

    /// Adds the expected growth of this replica's local log to `growth`, for the disk forecast.
    package func addGrowth(to growth: inout LogGrowth, at now: Timestamp) {
        guard !isOffline else { return }
        var retention = (time: settings.log.retentionAge, bytes: settings.log.retentionBytes)
        if let tiering = settings.tiering, !tiering.isCopyDisabled {
            retention = (tiering.localRetention, tiering.localRetentionBytes)
        }
        let segment = (age: settings.log.segmentAge, bytes: Int64(settings.log.segmentBytes))
        growth.addLog(
            size: log.size, bytesPerSecond: log.bytesPerSecond(at: now),
            limits: LogGrowth.Limits(retention: retention, segment: segment))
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
