internal import BackupCore
internal import BackupRuntime
internal import HTTP
internal import Model
internal import Platform
internal import Ports
internal import Synchronization
internal import Telemetry
internal import TextFormats

/// The log, the metrics and the status page of a running backup.
final class BackupMonitor: Sendable {
    private struct State {
        var newestPointTime: Timestamp?
        /// The time of the newest point on the monotonic clock, or the start of the process if there is no point yet.
        var ageOrigin = SystemClock.monotonic()
        var partitionCount = 0
        var omissions: [String] = []
        /// The last failure since the newest restore point.
        var problem: String?
        var storedBytes: Int64 = 0
        var storedObjects: Int64 = 0
        var retries: Int64 = 0
        var missedOffsets: Int64 = 0
        /// The time of the last log line about a restore point.
        var pointLogTime: Timestamp?
    }

    /// The minimum time between two log lines about restore points. The first point after a failure is always logged.
    private static let pointLogInterval = Duration.minutes(10)

    private let url: String
    private let interval: Duration
    private let state = Mutex(State())
    private let log = Logging(
        clock: { SystemClock.wall() }, sink: { HostProcess.writeError($0 + "\n") }
    )
    .log("backup")

    init(url: String, interval: Duration) {
        self.url = url
        self.interval = interval
    }

    var newestPointTime: Timestamp? { state.withLock { $0.newestPointTime } }

    func receive(_ event: BackupEvent) {
        state.withLock { state in
            switch event {
            case .stored(_, let size):
                state.storedBytes += Int64(size)
                state.storedObjects += 1
            case .restorePoint(let time, let partitionCount, let omissions):
                for omission in omissions where !state.omissions.contains(omission) {
                    log.warn("backupIncomplete", ["cause": omission])
                }
                let isDue = state.pointLogTime.map { time - $0 >= Self.pointLogInterval } ?? true
                if isDue || state.problem != nil {
                    log.info(
                        "restorePointWritten", ["time": time.iso8601, "partitions": partitionCount])
                    state.pointLogTime = time
                }
                let age = max(.zero, SystemClock.wall() - time)
                let origin = SystemClock.monotonic() - age
                state.ageOrigin =
                    state.newestPointTime == nil ? origin : max(origin, state.ageOrigin)
                state.newestPointTime = max(time, state.newestPointTime ?? time)
                (state.partitionCount, state.omissions, state.problem) = (
                    partitionCount, omissions, nil
                )
            case .notice(let notice):
                if case .recordsMissed(_, let offsets) = notice {
                    state.missedOffsets &+= offsets.upperBound - offsets.lowerBound
                }
                log.warn("backupLogChanged", ["cause": notice.sentence])
            case .retrying(let error):
                state.retries += 1
                if state.problem != error.description {
                    log.warn("backupDelayed", ["cause": error])
                }
                state.problem = error.description
            case .chainStarted(let chain):
                log.info("fullCopyStarted", ["chain": chain, "location": url])
            case .chainDeleted(let chain): log.info("chainExpired", ["chain": chain])
            }
        }
    }

    func response(to request: HTTPRequest) -> HTTPResponse {
        let state = state.withLock { $0 }
        let ageMs = (SystemClock.monotonic() - state.ageOrigin).inMilliseconds
        switch request.segments {
        case ["metrics"]:
            let samples = [
                MetricSample(MetricCatalog.backupPointAge, [], ageMs / 1_000),
                MetricSample(MetricCatalog.backupStoredBytes, [], state.storedBytes),
                MetricSample(MetricCatalog.backupStoredObjects, [], state.storedObjects),
                MetricSample(MetricCatalog.backupRetries, [], state.retries),
                MetricSample(MetricCatalog.backupMissedOffsets, [], state.missedOffsets),
                MetricSample(MetricCatalog.backupOmissions, [], Int64(state.omissions.count)),
            ]
            return HTTPResponse(
                status: 200,
                headers: [HTTPHeaderField("Content-Type", PrometheusEncoder.contentType)],
                body: .bytes(PrometheusEncoder.render(samples)))
        case ["status"]:
            let status: JSONValue = [
                "location": url, "newestPoint": state.newestPointTime?.rawValue, "ageMs": ageMs,
                "intervalMs": interval.inMilliseconds, "partitions": state.partitionCount,
                "problem": state.problem, "omissions": state.omissions,
            ]
            return HTTPResponse(status: 200, text: status.text(), contentType: "application/json")
        default: return HTTPResponse(status: 404, text: "The backup serves /metrics and /status.\n")
        }
    }
}
