internal import Bytes
internal import ClientCore
internal import Model
internal import Observability

/// The source of one client's log events and metrics. It observes the effects of the client's state machine, and
/// performs no I/O itself.
struct ClientMonitor {
    /// The counters of a client. A raw value is a metric's name without its prefix and suffix.
    enum Counter: String, CaseIterable {
        case requests, retries
        case sentBytes = "sent_bytes"
        case receivedBytes = "received_bytes"
        case connectionFailures = "connection_failures"
        case authenticationFailures = "authentication_failures"
        case producedRecords = "produced_records"
        case failedRecords = "failed_records"
        case fetchedRecords = "fetched_records"
        case commits
        case commitFailures = "commit_failures"
        case assignmentChanges = "assignment_changes"
        case lostMemberships = "lost_memberships"
    }

    private struct RateLimitKey: Hashable {
        let name: String
        let level: KafkaLogEvent.Level
        let subject: String
    }

    /// The minimum time between two log events with the same name, level and subject.
    static let logInterval = Duration.seconds(10)
    /// The maximum number of subjects whose rate the monitor tracks. At the limit, it forgets all subjects.
    private static let subjectsMax = 1_000

    private let logger: (any KafkaLogger)?
    private var publisher: MetricsPublisher?
    /// The fields of all log events, which are also the labels of all metrics.
    private let identity: [String: String]
    private var counters: [Counter: Int] = [:]
    private var rateLimits: [RateLimitKey: (next: Instant, omitted: Int)] = [:]

    /// Creates a monitor, or returns nil if the client has neither a logger nor a metrics recorder.
    init?(
        _ instrumentation: Instrumentation, clientID: Identifier, role: String, group: Identifier?
    ) {
        guard instrumentation.logger != nil || instrumentation.metrics != nil else { return nil }
        logger = instrumentation.logger
        publisher = instrumentation.metrics.map(MetricsPublisher.init)
        identity = ["client_id": clientID.text, "role": role, "group": group?.text ?? ""]
    }

    mutating func count(_ counter: Counter, _ amount: Int = 1) {
        if publisher != nil { counters[counter, default: 0] += amount }
    }

    mutating func observe(_ effect: ClientEffect, now: Instant) {
        switch effect {
        case .send(_, let frame):
            count(.requests)
            count(.sentBytes, frame.count)
        case .delivered(let report):
            guard case .failed(let error) = report.outcome else {
                return count(.producedRecords, report.tokens.count)
            }
            count(.failedRecords, report.tokens.count)
            // The application causes these two errors itself.
            guard error != .transactionAborted, error != .closed else { return }
            let event = KafkaLogEvent(
                .warning, "deliveryFailed",
                "\(report.tokens.count) records for topic \(report.partition.topic) failed: \(error)",
                fields: ["topic": report.partition.topic.text, "cause": error.description])
            log(event, about: report.partition.topic.text, now: now)
        case .rebalanced(let event):
            let isCommit = if case .commitFailed = event { true } else { false }
            count(isCommit ? .commitFailures : .assignmentChanges)
            log(event.logEvent, about: isCommit ? "" : nil, now: now)
        case .committed(_, let error): if error != nil { count(.commitFailures) }
        case .report(let event):
            if let counter = Self.counter(of: event) { count(counter) }
            log(event.logEvent, about: event.rateLimitSubject, now: now)
        case .connect, .close, .requestSASLToken, .responded, .failed, .bufferAvailable, .flushed,
            .transactionCompleted, .recordsReady, .committedOffsets, .acknowledged, .shareCommitted,
            .left:
            break
        }
    }

    private static func counter(of event: ClientEvent) -> Counter? {
        switch event {
        case .connectionFailed: .connectionFailures
        case .authenticationFailed: .authenticationFailures
        case .retrying: .retries
        case .offsetsCommitted: .commits
        case .notice(.leftGroup): .lostMemberships
        case .connected, .idleConnectionClosed, .positionReset, .notice: nil
        }
    }

    /// Logs an event. If the event has a subject, logs it at most once per `logInterval`, and reports the number of
    /// omitted events in the field `omitted` of the next event.
    private mutating func log(_ event: KafkaLogEvent, about subject: String?, now: Instant) {
        var event = event
        if let subject {
            let key = RateLimitKey(name: event.name, level: event.level, subject: subject)
            let limit = rateLimits[key] ?? (now, 0)
            guard now >= limit.next else {
                rateLimits[key] = (limit.next, limit.omitted + 1)
                return
            }
            if rateLimits.count >= Self.subjectsMax { rateLimits.removeAll() }
            rateLimits[key] = (now + Self.logInterval, 0)
            if limit.omitted > 0 { event.fields["omitted"] = "\(limit.omitted)" }
        }
        event.fields.merge(identity.filter { !$0.value.isEmpty }) { own, _ in own }
        logger?.log(event)
    }

    /// Reports the metrics to the recorder. The final report removes the gauges.
    mutating func publish(_ statistics: ClientStatistics, isFinal: Bool) {
        var samples: [MetricsPublisher.Sample] = []
        func add(_ name: String, _ value: Double, labels: [String: String] = [:]) {
            let all = identity.merging(labels) { $1 }
            samples.append((KafkaMetric("martlet_client_" + name, labels: all), value))
        }
        for counter in Counter.allCases {
            add(counter.rawValue + "_total", Double(counters[counter] ?? 0))
        }
        add("responses_total", Double(statistics.responses))
        add("response_seconds_total", statistics.responseTime / .seconds(1))
        add("connections", Double(statistics.connections))
        if let bytes = statistics.producerBufferBytes {
            add("producer_buffer_bytes", Double(bytes))
        }
        for (partition, lag) in statistics.lags.sorted(by: { $0.key < $1.key }) {
            add("consumer_lag", Double(lag), labels: partition.fields)
        }
        if isFinal { publisher?.finish(samples) } else { publisher?.publish(samples) }
    }
}
