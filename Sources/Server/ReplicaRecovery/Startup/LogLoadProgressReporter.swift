internal import Model
internal import Ports
package import ServerCore
internal import Telemetry

/// A reporter of log loading progress at startup, through gauges, `/ready` and periodic log messages. Runs on the
/// metadata loop until all logs are open.
package final class LogLoadProgressReporter {
    static let interval = Duration.milliseconds(100)
    /// The number of progress checks between two log messages about the loading of a log directory.
    static let checksPerLogMessage = 20

    private let loading: StartupLogLoader
    private let node: Node
    private let log: Log
    private let logs: [Gauge]
    private let segments: [[Gauge]]
    private var checkCount = 0

    package init(_ loading: StartupLogLoader, _ node: Node) {
        self.loading = loading
        self.node = node
        log = node.logging.log("storage")
        logs = loading.progress.map { path, _ in
            node.metrics.gauge(MetricCatalog.remainingLogs, path)
        }
        segments = loading.progress.map { path, left in
            left.segments.indices.map {
                node.metrics.gauge(MetricCatalog.remainingSegments, path, "\($0)")
            }
        }
    }

    package func start() { report() }

    private func report() {
        let isOver = node.remainingLogCount == 0
        let progress = loading.progress
        for (index, (path, left)) in progress.enumerated() {
            logs[index].set(Int64(left.logs))
            for (gauge, count) in zip(segments[index], left.segments) { gauge.set(Int64(count)) }
            guard checkCount % Self.checksPerLogMessage == Self.checksPerLogMessage - 1,
                !left.isEmpty
            else {
                continue
            }
            log.info(
                "logsRemaining",
                [
                    "directory": path, "logs": left.logs,
                    "segmentsRemaining": left.segments.reduce(0, +),
                ])
        }
        guard !isOver else { return }
        let left = progress.reduce(0) { $0 + $1.remaining.logs }
        if left > 0 { node.remainingLogCount = left }
        checkCount += 1
        let loop = node.world.metadataLoop
        loop.scheduleTimer(at: loop.now + Self.interval) { self.report() }
    }
}
