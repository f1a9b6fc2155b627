private import Synchronization

/// A named logger. Fields are evaluated only if the line is written.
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
        guard isEnabled(level) else { return }
        output.write(level, event, fields())
    }

    /// Writes an event that a peer caused, rate-limited to one line per interval for each event and peer. The next line
    /// reports how many were suppressed. `peer` must have low cardinality, such as an address without its port.
    public func write(
        _ level: LogLevel, _ event: String, peer: String,
        _ fields: @autoclosure () -> LogFields = [:]
    ) {
        guard isEnabled(level) else { return }
        output.writeLimited(level, event, peer: peer, fields)
    }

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
