public import Model
private import Synchronization

/// A node's logging system, which holds the sink, the clock and the level of each logger.
///
/// A line is an event with fields, such as `2026-11-21T09:00:00.123Z INFO leaderElected partition=orders-3 epoch=7`.
/// The sink receives complete lines without a newline and may be called concurrently. Levels can change at run time
/// (KIP-412). A logger without its own level inherits the level of `root`.
public final class Logging: Sendable {
    /// The name of the root logger, whose level the other loggers inherit.
    public static let root = "root"

    private struct State {
        var levels: [String: LogLevel] = [:]
        var rootLevel: LogLevel
        var logs: [String: Log] = [:]
    }

    private let state: Mutex<State>
    private let output: LogOutput

    public init(
        level: LogLevel = .info, format: LogFormat = .ofProcess,
        clock: @escaping @Sendable () -> Timestamp,
        sink: @escaping @Sendable (String) -> Void
    ) {
        state = Mutex(State(rootLevel: level))
        output = LogOutput(format: format, clock: clock, sink: sink)
    }

    /// Returns the logger named `name`, creating it if necessary.
    public func log(_ name: String) -> Log {
        state.withLock { state in
            if let log = state.logs[name] { return log }
            let log = Log(name, level: state.levels[name] ?? state.rootLevel, output: output)
            state.logs[name] = log
            return log
        }
    }

    /// Sets the level of a logger. The level of `root` applies to all loggers without their own. Nil resets the level.
    public func setLevel(_ name: String, _ level: LogLevel?) {
        state.withLock { state in
            if name == Self.root {
                state.rootLevel = level ?? .info
            } else {
                state.levels[name] = level
            }
            for (name, log) in state.logs {
                log.level = state.levels[name] ?? state.rootLevel
            }
        }
    }

    /// The level of every logger, sorted by name, for DescribeConfigs.
    public var levels: [(name: String, level: LogLevel)] {
        state.withLock { state in
            [(Self.root, state.rootLevel)]
                + state.logs.map { ($0.key, $0.value.level) }.sorted { $0.0 < $1.0 }
        }
    }

    /// Passes every later warning and error to `observer`, on the thread that logs it. The observer also receives the
    /// events that a log level or a rate limit keeps out of the log.
    package func observeFailures(_ observer: @escaping FailureObserver) {
        output.setFailureObserver(observer)
    }

    /// Logs the number of suppressed events for each elapsed rate-limit interval. Call this method periodically.
    public func reportSuppressed() { output.reportSuppressed() }
}
