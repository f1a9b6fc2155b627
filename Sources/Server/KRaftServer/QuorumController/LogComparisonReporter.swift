internal import Controller
internal import Model
internal import Telemetry

/// The log lines and metrics of the elections that compare logs (decision 0138). Confined to the metadata loop.
struct LogComparisonReporter {
    private let log: Log
    private let pending: Gauge
    private let timeouts: Counter
    /// The brokers for which elections were last reported to wait. The wait is logged again when they change.
    private var awaitedBrokers: [BrokerID] = []

    init(_ metrics: Metrics, log: Log) {
        self.log = log
        pending = metrics.gauge(MetricCatalog.pendingLogComparisons)
        timeouts = metrics.counter(MetricCatalog.logComparisonTimeouts)
    }

    mutating func report(_ progress: LogComparisonProgress) {
        pending.set(Int64(progress.waiting.count))
        if progress.waiting.count > 0, progress.waiting.missingBrokers != awaitedBrokers {
            log.warn(
                "electionWaitsForReplicas",
                fields(
                    progress.waiting,
                    "The available replicas restarted uncleanly and may lack records. Start the "
                        + "missing brokers, or wait for election.log.comparison.timeout.ms."))
        }
        awaitedBrokers = progress.waiting.missingBrokers
        if progress.compared.count > 0 {
            log.info("longestLogsElected", ["partitions": progress.compared.count])
        }
        guard progress.timedOut.count > 0 else { return }
        timeouts.add(Int64(progress.timedOut.count))
        log.warn(
            "electedWithoutAllReplicas",
            fields(
                progress.timedOut,
                "The missing brokers did not report their logs in time. If a new leader was "
                    + "restored from a snapshot, it lacks acknowledged records."))
    }

    private func fields(_ partitions: LogComparisonProgress.Partitions, _ cause: String)
        -> LogFields
    {
        let brokers = partitions.missingBrokers.map { String($0.rawValue) }.joined(separator: ",")
        let example = partitions.example?.description ?? ""
        return [
            "partitions": partitions.count, "firstPartition": example, "missingBrokers": brokers,
            "cause": cause,
        ]
    }
}
