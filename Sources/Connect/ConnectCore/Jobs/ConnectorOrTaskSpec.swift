/// The configuration with which the worker starts a connector or a task.
public struct ConnectorOrTaskSpec: Hashable, Sendable {
    public let job: Job
    /// The connector's settings, with config provider variables unresolved.
    public let connectorSettings: JobSettings
    /// The task's settings. The dictionary is empty for a connector.
    public let taskSettings: JobSettings
    /// The config topic offset at which the settings took effect. A new offset restarts the connector or task.
    public let version: Int64

    /// Returns nil if `config` does not contain the connector or task.
    init?(_ job: Job, in config: ClusterConfigState) {
        guard config.contains(job), let connector = config.connectors[job.connector] else {
            return nil
        }
        self.job = job
        taskSettings = job.task.map { connector.tasks[$0] } ?? [:]
        connectorSettings =
            job.isTask ? connector.appliedSettings ?? connector.settings : connector.settings
        version = job.isTask ? connector.taskGeneration : connector.version
    }
}

/// The identity of one run of a connector or a task, from a start to the following stop or failure. The supervisor
/// ignores events that carry the ID of an earlier run.
public struct RunID: Hashable, Sendable {
    public let job: Job
    let number: Int
    /// True if the supervisor has started this run automatically after a failure. Such a run is reported as
    /// `RESTARTING` until it makes progress.
    public let followsFailure: Bool
}

/// The reason why a connector or a task failed.
public struct ConnectorOrTaskFailure: Hashable, Sendable {
    /// The error text that the status shows.
    public let trace: String
    /// False if a restart cannot help, so the connector or task stays failed until an operator acts.
    public let isRestartable: Bool

    public init(trace: String, isRestartable: Bool) {
        (self.trace, self.isRestartable) = (trace, isRestartable)
    }
}

/// The backoff and the attempt limit for restarting failed connectors and tasks.
public struct RestartPolicy: Hashable, Sendable {
    /// The restart delay after the first failure. The delay doubles with each consecutive failure.
    public var backoff = Duration.seconds(2)
    /// The maximum restart delay. After a connector or task has run for this long, its delay is reset to `backoff`.
    public var backoffMax = Duration.seconds(60)
    /// The maximum number of consecutive restarts, or nil for no limit. Zero disables restarts, as in Kafka.
    public var attemptsMax: Int?

    public init() {}
}
