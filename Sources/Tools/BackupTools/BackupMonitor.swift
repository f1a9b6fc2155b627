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
        /// The instant on the monotonic clock from which the backup's age is measured. It is the time of the newest
        /// restore point, or the start of the process if there is no restore point yet.
        var ageOrigin = SystemClock.monotonic()
        var partitionCount = 0
        var omissions: [String] = []
        /// The partitions that could not be read completely for the newest restore point.
        var unread: [TopicPartition] = []
        /// The time of the newest restore point whose objects have been read back and verified, as wall-clock time and
        /// as monotonic time.
        var verified: (time: Timestamp?, ageOrigin: Instant) = (nil, SystemClock.monotonic())
        /// The number of the newest damaged backup chain, and a description of the damage. The value is reset to nil
        /// once a later chain has a verified restore point.
        var damage: (chain: Int64, description: String)?
        /// The last failure since the newest restore point.
        var problem: String?
        var storedBytes: Int64 = 0
        var storedObjects: Int64 = 0
        var retries: Int64 = 0
        var missedOffsets: Int64 = 0
        /// The time of the last log line about a restore point.
        var pointLogTime: Timestamp?

        var unreadSentence: String? {
            guard !unread.isEmpty else { return nil }
            let names = unread.prefix(namedPartitionsMax).map(\.description).joined(separator: ", ")
            let more =
                unread.count > namedPartitionsMax
                ? " and \(unread.count - namedPartitionsMax) more" : ""
            return
                "The newest restore point lacks records of \(names)\(more), because the backup "
                + "cannot read them. The log events `backupDelayed` and `backupLogChanged` name the cause."
        }
    }

    /// The minimum time between two log lines about restore points. The first point after a failure is always logged.
    private static let pointLogInterval = Duration.minutes(10)
    private static let namedPartitionsMax = 10

    private let url: String
    private let interval: Duration
    private let startTime = SystemClock.monotonic()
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

    /// A message for the user if the backup could not read some partitions completely for its newest restore point. Nil
    /// otherwise.
    var unreadPartitionsSentence: String? { state.withLock { $0.unreadSentence } }

    /// Converts a past wall-clock time to the corresponding time on the monotonic clock.
    private static func ageOrigin(of time: Timestamp) -> Instant {
        SystemClock.monotonic() - max(.zero, SystemClock.wall() - time)
    }

    private func receive(omissions: [String], _ state: inout State) {
        for omission in omissions where !state.omissions.contains(omission) {
            log.warn("backupIncomplete", ["cause": omission])
        }
        state.omissions = omissions
    }

    private func receivePoint(
        at time: Timestamp, _ partitionCount: Int, unread: [TopicPartition], _ state: inout State
    ) {
        let hasChanged = unread != state.unread
        (state.partitionCount, state.unread) = (partitionCount, unread)
        if hasChanged, let sentence = state.unreadSentence {
            log.warn("backupIncomplete", ["cause": sentence])
        }
        let isDue = state.pointLogTime.map { time - $0 >= Self.pointLogInterval } ?? true
        if isDue || unread.isEmpty && state.problem != nil {
            log.info("restorePointWritten", ["time": time.iso8601, "partitions": partitionCount])
            state.pointLogTime = time
        }
        let origin = Self.ageOrigin(of: time)
        state.ageOrigin = state.newestPointTime == nil ? origin : max(origin, state.ageOrigin)
        state.newestPointTime = max(time, state.newestPointTime ?? time)
        if unread.isEmpty { state.problem = nil }
    }

    func receive(_ event: BackupEvent) {
        state.withLock { state in
            switch event {
            case .stored(_, let size):
                state.storedBytes += Int64(size)
                state.storedObjects += 1
            case .restorePoint(let time, let partitionCount, let omissions):
                receive(omissions: omissions, &state)
                receivePoint(at: time, partitionCount, unread: [], &state)
            case .partialPoint(let time, let partitionCount, let omissions, let unread):
                receive(omissions: omissions, &state)
                receivePoint(at: time, partitionCount, unread: unread, &state)
            case .omissions(let omissions): receive(omissions: omissions, &state)
            case .verified(let time, let chain):
                if let damaged = state.damage?.chain, damaged < chain {
                    log.info("backupHealed", ["chain": chain, "time": time.iso8601])
                    state.damage = nil
                }
                if time > state.verified.time ?? .none {
                    state.verified = (time, Self.ageOrigin(of: time))
                }
            case .damaged(let error, let chain, let intactPoint):
                let description =
                    "\(error) Later restore points of chain \(chain) may lack records, so the backup makes a "
                    + "new full copy. `martlet backup verify` names the affected topics."
                log.error("backupDamaged", ["cause": description])
                state.damage = (chain, description)
                state.verified =
                    intactPoint == .none
                    ? (nil, startTime) : (intactPoint, Self.ageOrigin(of: intactPoint))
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
        let verifiedAgeMs = (SystemClock.monotonic() - state.verified.ageOrigin).inMilliseconds
        switch request.segments {
        case ["metrics"]:
            let samples = [
                MetricSample(MetricCatalog.backupPointAge, [], ageMs / 1_000),
                MetricSample(MetricCatalog.backupVerifiedPointAge, [], verifiedAgeMs / 1_000),
                MetricSample(MetricCatalog.backupDamaged, [], Int64(state.damage == nil ? 0 : 1)),
                MetricSample(MetricCatalog.backupUnreadPartitions, [], Int64(state.unread.count)),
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
            let problem: String? = state.damage?.description ?? state.problem
            let omissions: [String] =
                [state.damage?.description, state.unreadSentence].compactMap { $0 }
                + state.omissions
            let status: JSONValue = [
                "location": url, "newestPoint": state.newestPointTime?.rawValue, "ageMs": ageMs,
                "intervalMs": interval.inMilliseconds, "partitions": state.partitionCount,
                "verifiedPoint": state.verified.time?.rawValue, "verifiedAgeMs": verifiedAgeMs,
                "problem": problem, "omissions": omissions,
            ]
            return HTTPResponse(status: 200, text: status.text(), contentType: "application/json")
        default: return HTTPResponse(status: 404, text: "The backup serves /metrics and /status.\n")
        }
    }
}
