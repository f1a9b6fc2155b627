/// The connectors and tasks of a cluster, built by replaying the config topic. This type corresponds to Kafka's
/// `ClusterConfigState`.
public struct ClusterConfigState: Sendable {
    /// A connector and its committed tasks.
    public struct Connector: Hashable, Sendable {
        public var settings: JobSettings
        /// The offset of the config record that contains `settings`.
        public var version: Int64
        public var tasks: [JobSettings] = []
        /// The offset of the commit record of `tasks`. The tasks restart when this offset changes.
        public var taskGeneration: Int64 = -1
        /// The connector settings that were in effect when `tasks` were committed, or nil if some task configs are
        /// missing.
        public var appliedSettings: JobSettings?
        /// True if the producers of earlier task generations have been fenced since `tasks` were committed.
        public var isFenced = false
    }

    public private(set) var connectors: [String: Connector] = [:]
    /// The offset after the last applied record, or -1 if no record was applied.
    public private(set) var offset: Int64 = -1
    /// The value of `offset` after the last record that added or removed a connector or task.
    public private(set) var jobsChangedAt: Int64 = -1
    public private(set) var sessionKey: SessionKey?
    /// The number of tasks in each connector's last fencing record. The number is kept after a connector is deleted,
    /// because the connector's tasks may still be running.
    public private(set) var fencedTaskCounts: [String: Int] = [:]
    /// The target state of each connector. A target state may be written before its connector exists (KIP-980).
    private var targetStates: [String: TargetState] = [:]
    private var uncommittedTasks: [String: [Int: JobSettings]] = [:]

    public init() {}

    public func targetState(of connector: String) -> TargetState {
        targetStates[connector] ?? .started
    }

    /// All connectors and tasks, in ascending order.
    public var jobs: [Job] { connectors.keys.sorted().flatMap(jobs(of:)) }

    /// Returns the IDs of a connector and of its tasks, or an empty array if the connector does not exist.
    public func jobs(of name: String) -> [Job] {
        connectors[name].map { [Job(name)] + $0.tasks.indices.map { Job(name, task: $0) } } ?? []
    }

    public func contains(_ job: Job) -> Bool {
        connectors[job.connector].map { job.task.map($0.tasks.indices.contains) ?? true } ?? false
    }

    /// Applies the record at `recordOffset`. A malformed record is passed as nil, and only advances the offset.
    public mutating func apply(_ record: ConfigRecord?, at recordOffset: Int64) {
        offset = recordOffset + 1
        switch record {
        case .connector(let name, let settings?):
            if connectors[name] == nil { jobsChangedAt = offset }
            connectors[name, default: Connector(settings: [:], version: 0)].settings = settings
            connectors[name]?.version = recordOffset
        case .connector(let name, nil):
            if connectors.removeValue(forKey: name) != nil { jobsChangedAt = offset }
            uncommittedTasks[name] = nil
        case .task(let job, let settings):
            uncommittedTasks[job.connector, default: [:]][job.task ?? 0] = settings
        case .commit(let name, let count): commitTasks(of: name, count: count, at: recordOffset)
        case .targetState(let name, let state): targetStates[name] = state
        case .fencing(let name, let count):
            fencedTaskCounts[name] = count
            connectors[name]?.isFenced = true
        case .sessionKey(let key): sessionKey = key
        case .restart, .loggerLevel, nil: break
        }
    }

    /// Makes the pending task configurations current. If compaction has removed some of them, the connector has no
    /// tasks until it generates the configurations again.
    private mutating func commitTasks(of name: String, count: Int, at recordOffset: Int64) {
        let pending = uncommittedTasks.removeValue(forKey: name) ?? [:]
        guard var connector = connectors[name] else { return }
        let found = (0..<count).compactMap { pending[$0] }
        let tasks = found.count == count ? found : []
        if tasks.count != connector.tasks.count { jobsChangedAt = offset }
        connector.tasks = tasks
        connector.appliedSettings = found.count == count ? connector.settings : nil
        connector.taskGeneration = recordOffset
        connector.isFenced = false
        connectors[name] = connector
    }

    /// Returns the tasks whose producers must be fenced before the connector's current tasks start (KIP-618).
    public func tasksToFence(of name: String) -> [Job] {
        let previous = fencedTaskCounts[name] ?? 0
        // A single new task reuses the transactional ID of a single old task, and so fences the old task by itself.
        if previous == 1, connectors[name]?.tasks.count == 1 { return [] }
        return (0..<previous).map { Job(name, task: $0) }
    }
}
