/// The services that the worker provides to every connector and task. Use a context only on the plug-in's own thread.
public protocol PluginContext: AnyObject {
    /// The name of the connector, from its setting `name`.
    var connectorName: String { get }
    /// The worker's log.
    var log: PluginLog { get }
    /// The signal with which the worker ends blocking calls when it stops the connector or the task.
    var interruption: Interruption { get }
    /// The worker's settings, which hold the limits that an operator places on plug-ins.
    var workerProperties: [String: String] { get }
    /// The wall-clock time in milliseconds since the Unix epoch.
    var currentTimeMillis: Int64 { get }
    /// The time since an arbitrary start, from a monotonic clock.
    var uptime: Duration { get }

    /// Blocks the thread for `duration`.
    ///
    /// - Throws: ``ConnectError/interrupted`` as soon as an interruption is requested.
    func sleep(for duration: Duration) throws(ConnectError)
}

/// The services that the worker provides to a connector.
public protocol ConnectorContext: PluginContext {
    /// Makes the worker call `taskConfigs` again, and restart the tasks if the result has changed.
    func requestTaskReconfiguration()
    /// Returns the stored source offsets of `partitions`, omitting partitions that have no offset. The call blocks
    /// until the worker has read the latest offsets.
    ///
    /// - Throws: ``ConnectError`` if the offsets cannot be read, or if an interruption is requested.
    func offsets(for partitions: [SourcePartition]) throws(ConnectError) -> [SourcePartition:
        SourceOffset]
}

/// The services that the worker provides to every task.
public protocol TaskContext: PluginContext {
    /// The task's number within its connector, starting at 0.
    var taskID: Int { get }

    /// Shows the progress of a long operation in the task's status. Passing nil removes the progress from the status.
    func reportProgress(_ progress: TaskProgress?)
    /// Replaces the warnings in the task's status. A warning states the cause and remedy of a problem that does not
    /// stop the task. The status keeps the first 20 warnings, each truncated to 1,000 characters.
    func reportWarnings(_ warnings: [String])
    /// Makes the worker commit offsets soon, without waiting for `offset.flush.interval.ms`.
    func requestCommit()
}

/// The progress of a long operation, such as a snapshot.
public struct TaskProgress: Hashable, Sendable {
    /// A description of the operation, such as `snapshot of public.orders`.
    public var activity: String
    /// The number of records that the operation has processed so far.
    public var completed: Int64
    /// The estimated total number of records, or nil if there is no estimate.
    public var total: Int64?

    /// Creates a progress report. Pass nil for `total` if the amount of work is unknown.
    public init(activity: String, completed: Int64, total: Int64? = nil) {
        self.activity = activity
        self.completed = completed
        self.total = total
    }
}

/// A plug-in's logger. An entry is an event name with fields, such as `log.info("objectUploaded", ["key": key])`.
/// The worker adds the connector's name and the task's number.
public struct PluginLog: Sendable {
    /// The severity of a log event.
    public enum Level: Comparable, Sendable {
        /// A severity. The cases are in ascending order.
        case debug, info, warn, error
    }

    /// The names and values that describe a log event, in the order in which they are printed.
    public typealias Fields = KeyValuePairs<String, any CustomStringConvertible>

    private let write: @Sendable (Level, String, () -> Fields) -> Void

    /// Creates a logger. `write` evaluates the fields only if the level is enabled.
    public init(write: @escaping @Sendable (Level, _ event: String, _ fields: () -> Fields) -> Void)
    {
        self.write = write
    }

    /// Logs an event that helps to diagnose a problem.
    public func debug(_ event: String, _ fields: @autoclosure () -> Fields = [:]) {
        write(.debug, event, fields)
    }
    /// Logs an event of normal operation.
    public func info(_ event: String, _ fields: @autoclosure () -> Fields = [:]) {
        write(.info, event, fields)
    }
    /// Logs a problem from which the plug-in can recover.
    public func warn(_ event: String, _ fields: @autoclosure () -> Fields = [:]) {
        write(.warn, event, fields)
    }
    /// Logs a failure.
    public func error(_ event: String, _ fields: @autoclosure () -> Fields = [:]) {
        write(.error, event, fields)
    }
}
