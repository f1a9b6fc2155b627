internal import Model

/// The conditions under which a task must stop writing records or committing offsets. Other threads and the clock
/// change them, so the driver of a task passes in their current values before each step.
public struct TaskStopSignals: Hashable, Sendable {
    /// The interval at which a task checks whether its worker's group session has been renewed.
    static let sessionCheckInterval = Duration.milliseconds(100)

    /// True if the herder has requested the task to stop.
    public var isStopRequested = false
    /// True if the worker's group session has expired, so another worker may be running the task. The task must write
    /// no more records.
    public var hasSessionExpired = false
    /// True if the task has exceeded its shutdown timeout. The task must commit no more offsets, because it could
    /// overwrite the offsets of its successor.
    public var isAbandoned = false

    public init(
        isStopRequested: Bool = false, hasSessionExpired: Bool = false, isAbandoned: Bool = false
    ) {
        self.isStopRequested = isStopRequested
        self.hasSessionExpired = hasSessionExpired
        self.isAbandoned = isAbandoned
    }
}

extension Duration {
    /// Returns the delay before a failed `poll` or `put` is retried, after this many earlier consecutive failures.
    static func taskRetryBackoff(failures: Int) -> Duration {
        milliseconds(300).doubled(failures, upTo: .seconds(10))
    }
}
