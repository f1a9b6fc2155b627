import MartletClient
import Synchronization

/// A logger and metrics recorder that keeps what a client reports.
final class Recording: KafkaLogger, KafkaMetricsRecorder {
    private let log = Mutex<[KafkaLogEvent]>([])
    private let values = Mutex<[KafkaMetric: Double]>([:])

    func log(_ event: KafkaLogEvent) { log.withLock { $0.append(event) } }

    func incrementCounter(_ metric: KafkaMetric, by amount: Double) {
        values.withLock { $0[metric, default: 0] += amount }
    }

    func setGauge(_ metric: KafkaMetric, to value: Double) {
        values.withLock { $0[metric] = value }
    }

    func removeGauge(_ metric: KafkaMetric) { values.withLock { $0[metric] = nil } }

    func events(_ name: String) -> [KafkaLogEvent] {
        log.withLock { $0.filter { $0.name == name } }
    }

    /// Returns the nonzero values of all time series of a client metric.
    func values(_ name: String) -> [Double] {
        values.withLock {
            $0.filter { $0.key.name == "martlet_client_\(name)" && $0.value != 0 }.map(\.value)
        }
    }
}
