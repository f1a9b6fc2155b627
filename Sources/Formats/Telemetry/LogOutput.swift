internal import Model
private import Synchronization

/// A callback for each logged warning or error. The callback can call `readFields` to get the key-value fields of the
/// log message.
package typealias FailureObserver =
    @Sendable (_ level: LogLevel, _ event: String, _ readFields: () -> [String: String]) -> Void

/// The output shared by a node's loggers. It adds timestamps, applies rate limits and passes lines to the sink.
final class LogOutput: Sendable {
    /// A struct that holds the observer closure inside a `Mutex`, to avoid a stack overflow. If the `Mutex` held the
    /// closure directly, every `withLock` would wrap the closure in two more compiler-generated adapter functions
    /// (reabstraction thunks). Calling the closure would eventually overflow the stack.
    private struct StoredObserver {
        let call: FailureObserver
    }

    private let clock: @Sendable () -> Timestamp
    private let sink: @Sendable (String) -> Void
    private let format: LogFormat
    private let limiter = LogRateLimiter()
    private let summaries = Mutex(PartitionEventSummaries())
    private let failureObserver = Mutex<StoredObserver?>(nil)

    init(
        format: LogFormat, clock: @escaping @Sendable () -> Timestamp,
        sink: @escaping @Sendable (String) -> Void
    ) {
        self.format = format
        self.clock = clock
        self.sink = sink
    }

    func setFailureObserver(_ observer: @escaping FailureObserver) {
        failureObserver.withLock { $0 = StoredObserver(call: observer) }
    }

    func reportFailure(_ level: LogLevel, _ event: String, _ fields: () -> LogFields) {
        guard let observer = failureObserver.withLock({ $0 }) else { return }
        observer.call(level, event) {
            Dictionary(fields().pairs.map { ($0.key, $0.value) }) { $1 }
        }
    }

    func reportSuppressed() {
        let now = clock()
        for report in limiter.takeSuppressed(at: now) {
            write(
                report.level, report.event,
                ["peer": report.peer, "suppressed": report.count], at: now)
        }
    }

    /// Adds one partition's event to the summary for that event. A summary is later written as a single log line that
    /// covers all its partitions.
    ///
    /// - Returns: True if there were no pending summaries at all before this call.
    func addToSummary(
        _ event: String, _ fields: LogFields, partition: String, totals: KeyValuePairs<String, Int>
    ) -> Bool {
        let (wasEmpty, isFull) = summaries.withLock { summaries in
            let wasEmpty = summaries.isEmpty
            summaries.add(event, fields, partition: partition, totals: totals)
            return (wasEmpty, summaries.isFull)
        }
        if isFull { writeSummaries() }
        return wasEmpty
    }

    func writeSummaries() {
        for (event, fields) in summaries.withLock({ $0.take() }) { write(.info, event, fields) }
    }

    func write(_ level: LogLevel, _ event: String, _ fields: LogFields) {
        write(level, event, fields, at: clock())
    }

    /// Writes a rate-limited log line. For each event and peer, only the first line in an interval is written, and
    /// later lines are counted as suppressed.
    func writeLimited(
        _ level: LogLevel, _ event: String, peer: String, _ fields: () -> LogFields
    ) {
        let now = clock()
        switch limiter.admit(level, event, peer: peer, at: now) {
        case .suppressed: break
        case .admitted(let suppressed):
            var all = fields()
            if suppressed > 0 { all.append("suppressed", suppressed) }
            write(level, event, all, at: now)
        }
    }

    private func write(
        _ level: LogLevel, _ event: String, _ fields: LogFields, at now: Timestamp
    ) {
        sink(format.line(level, event, fields, at: now))
    }
}
