private import Synchronization

/// A named logger. The fields of a log event are evaluated lazily: only if the event is written, or if a
/// `FailureObserver` (a callback for warnings and errors) reads the fields.
public final class Log: Sendable {
    public let name: String
    private let threshold: Atomic<Int>
    private let output: LogOutput

    init(_ name: String, level: LogLevel, output: LogOutput) {
        self.name = name
        threshold = Atomic(level.rawValue)
        self.output = output
    }

    /// The minimum level of the events that this logger writes.
    public internal(set) var level: LogLevel {
        get { LogLevel(rawValue: threshold.load(ordering: .relaxed)) ?? .info }
        set { threshold.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// Returns true if the logger writes events at `level`.
    public func isEnabled(_ level: LogLevel) -> Bool {
        level.rawValue >= threshold.load(ordering: .relaxed)
    }

    /// Writes one event: `log.write(.info, "leaderElected", ["partition": partition, "epoch": 7])`.
    public func write(
        _ level: LogLevel, _ event: String, _ fields: @autoclosure () -> LogFields = [:]
    ) {
        if level >= .warn { output.reportFailure(level, event, fields) }
        guard isEnabled(level) else { return }
        output.write(level, event, fields())
    }

    /// Writes an event that a peer caused, rate-limited to one line per interval for each event and peer. The next line
    /// reports how many were suppressed. `peer` must have low cardinality, such as an address without its port.
    public func write(
        _ level: LogLevel, _ event: String, peer: String,
        _ fields: @autoclosure () -> LogFields = [:]
    ) {
        if level >= .warn { output.reportFailure(level, event, fields) }
        guard isEnabled(level) else { return }
        output.writeLimited(level, event, peer: peer, fields)
    }

    /// Writes an event regardless of the logger's configured level. The audit log uses this method, because an
    /// administrator must not be able to silence the audit log by changing a log level.
    public func writeAtAnyLevel(_ level: LogLevel, _ event: String, _ fields: LogFields) {
        output.write(level, event, fields)
    }

    /// Records an event for one partition without logging it yet. `writeSummaries` later writes one INFO line for all
    /// partitions with the same event and fields. If DEBUG is enabled, this method immediately logs a line for the
    /// partition instead.
    ///
    /// - Parameter totals: The numbers that the summary adds up.
    /// - Returns: True if no summary was pending. The caller must then call `writeSummaries` after a short delay.
    public func addToSummary(
        _ event: String, _ fields: LogFields, partition: String, totals: KeyValuePairs<String, Int>
    ) -> Bool {
        guard isEnabled(.debug) else {
            return isEnabled(.info)
                && output.addToSummary(event, fields, partition: partition, totals: totals)
        }
        var fields = fields
        fields.append("partition", partition)
        for (name, value) in totals { fields.append(name, value) }
        output.write(.debug, event, fields)
        return false
    }

    /// Logs the events that `addToSummary` has collected from all loggers of the node. Equal events of different
    /// partitions share one INFO line.
    public func writeSummaries() { output.writeSummaries() }

    public func debug(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        write(.debug, event, fields())
    }
    public func info(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        write(.info, event, fields())
    }
    public func warn(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        write(.warn, event, fields())
    }
    /// Logs an event that requires operator action.
    public func error(_ event: String, _ fields: @autoclosure () -> LogFields = [:]) {
        write(.error, event, fields())
    }
}
