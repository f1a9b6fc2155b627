public import ClientRuntime
public import Model

/// The settings of a `Herder`.
public struct HerderConfiguration: Sendable {
    /// The settings of distributed mode.
    public struct Cluster: Sendable {
        /// The placeholder URL of a worker without a REST listener. Kafka's dedicated MirrorMaker uses the same value.
        public static let noURL = "NOTUSED"

        public var groupID: Identifier
        public var client: ClientConfiguration
        public var membership: WorkerMembership.Configuration
        public var configTopic: InternalTopic
        public var statusTopic: InternalTopic
        /// Whether the leader writes the config topic in transactions, which fences earlier leaders (KIP-618).
        public var hasTransactionalLeader = false
        /// The age at which the leader replaces the session key, or nil if the key never expires.
        public var sessionKeyLifetime: Duration? = .seconds(3_600)
        /// The TLS settings of requests to other workers.
        public var tls = TLSSettings()
        /// The path segments that are inserted after the leader's URL in requests between workers (KIP-710).
        public var restPath: [String] = []

        public init(
            groupID: Identifier, client: ClientConfiguration,
            membership: WorkerMembership.Configuration,
            configTopic: InternalTopic, statusTopic: InternalTopic
        ) {
            (self.groupID, self.client, self.membership) = (groupID, client, membership)
            (self.configTopic, self.statusTopic) = (configTopic, statusTopic)
        }

        /// Returns the transactional ID of a source task's producer.
        public func transactionalID(of task: Job) -> Identifier { Identifier("\(groupID)-\(task)") }
    }

    /// The host and port of the worker's REST API, which identify the worker in statuses.
    public var workerID: String
    public var restartPolicy = RestartPolicy()
    /// The settings of distributed mode, or nil for a standalone worker.
    public var cluster: Cluster?

    public init(workerID: String, cluster: Cluster?) {
        (self.workerID, self.cluster) = (workerID, cluster)
    }
}

/// The component that runs a worker's connectors and tasks. The herder calls its methods on the event loop, so the
/// methods must not block.
public protocol ConnectorAndTaskRunner: AnyObject {
    /// Starts a connector or task. The runner must call `Herder.runEnded` when the run has ended.
    func start(_ run: RunID, _ spec: ConnectorOrTaskSpec, isPaused: Bool)
    /// Stops a connector or task. If the run does not end within a time limit, the runner abandons it and reports that
    /// it has ended.
    func stop(_ run: RunID)
    func setPaused(_ run: RunID, _ isPaused: Bool)
    /// Returns the version of the plug-in of a connector with these settings.
    func pluginVersion(_ settings: JobSettings) -> String?
}
