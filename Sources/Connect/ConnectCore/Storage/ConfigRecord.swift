internal import Bytes
internal import Model
internal import TextFormats

/// A record of the config topic, in the format of Kafka's `KafkaConfigBackingStore`.
public enum ConfigRecord: Hashable, Sendable {
    /// A connector's settings. Nil settings delete the connector.
    case connector(String, JobSettings?)
    /// A task's settings, which take effect with the next `commit` of its connector.
    case task(Job, JobSettings)
    case commit(String, taskCount: Int)
    case targetState(String, TargetState?)
    /// The number of tasks that may now run. The leader writes this record after it has fenced the producers of all
    /// earlier tasks (KIP-618).
    case fencing(String, taskCount: Int)
    case restart(String, includesTasks: Bool, onlyFailed: Bool)
    case sessionKey(SessionKey)
    case loggerLevel(String, level: String)

    /// The maximum number of tasks of one connector.
    public static let tasksMax = 10_000

    /// Returns the records that replace all tasks of a connector.
    public static func recordsReplacingTasks(of connector: String, _ tasks: [JobSettings])
        -> [ConfigRecord]
    {
        tasks.enumerated().map { .task(Job(connector, task: $0), $1) }
            + [.commit(connector, taskCount: tasks.count)]
    }

    public var entry: LogEntry {
        let (key, value) = keyAndValue
        return LogEntry(key: SharedBytes(utf8: key), value: value?.bytes)
    }

    private var keyAndValue: (String, JSONValue?) {
        switch self {
        case .connector(let name, let settings):
            return (
                "connector-\(name)",
                settings.map { JSONValue(fields: ["properties": JSONValue(settings: $0)]) }
            )
        case .task(let job, let settings):
            return ("task-\(job)", JSONValue(fields: ["properties": JSONValue(settings: settings)]))
        case .commit(let name, let count):
            return ("commit-\(name)", JSONValue(fields: ["tasks": .integer(count)]))
        case .targetState(let name, let state):
            // Write STOPPED as PAUSED in the field `state`, because workers before Kafka 3.5 do not know STOPPED.
            let value = state.map {
                JSONValue(fields: [
                    "state": .string($0 == .stopped ? "PAUSED" : $0.rawValue),
                    "state.v2": .string($0.rawValue),
                ])
            }
            return ("target-state-\(name)", value)
        case .fencing(let name, let count):
            return ("tasks-fencing-\(name)", JSONValue(fields: ["task-count": .integer(count)]))
        case .restart(let name, let includesTasks, let onlyFailed):
            let value = JSONValue(fields: [
                "include-tasks": .bool(includesTasks), "only-failed": .bool(onlyFailed),
            ])
            return ("restart-connector-\(name)", value)
        case .sessionKey(let key):
            let value = JSONValue(fields: [
                "key": .string(key.secret.base64), "algorithm": .string(key.algorithm),
                "creation-timestamp": .integer(key.createdAt.rawValue),
            ])
            return ("session-key", value)
        case .loggerLevel(let name, let level):
            return ("logger-cluster-\(name)", JSONValue(fields: ["level": .string(level)]))
        }
    }

    /// Decodes a record. Returns nil if its key is unknown or its value is malformed.
    public init?(_ entry: LogEntry) {
        // Ignore a key that is too long. An assignment stores the length of a connector's name in 16 bits, so a longer
        // name would make every rebalance fail.
        guard entry.key.count <= Int16.max, let key = entry.keyText else { return nil }
        let record: ConfigRecord?
        if let bytes = entry.value {
            record = JSONValue(bytes: bytes).flatMap { Self.decodeRecord(key, $0) }
        } else if let name = key.removing(prefix: "connector-") {
            record = .connector(String(name), nil)
        } else {
            record = key.removing(prefix: "target-state-").map { .targetState(String($0), nil) }
        }
        guard let record else { return nil }
        self = record
    }

    private static func decodeRecord(_ key: String, _ value: JSONValue) -> ConfigRecord? {
        func nameAfterPrefix(_ prefix: String) -> String? {
            key.removing(prefix: prefix).map(String.init)
        }
        func taskCount(_ field: String) -> Int? {
            value[field]?.number?.int64.flatMap {
                (0...Int64(tasksMax)).contains($0) ? Int($0) : nil
            }
        }
        if let name = nameAfterPrefix("connector-") {
            return value["properties"]?.settings.map { .connector(name, $0) }
        } else if let job = key.removing(prefix: "task-").flatMap(Job.init(taskName:)) {
            return value["properties"]?.settings.map { .task(job, $0) }
        } else if let name = nameAfterPrefix("commit-") {
            return taskCount("tasks").map { .commit(name, taskCount: $0) }
        } else if let name = nameAfterPrefix("target-state-") {
            let state = value["state.v2"]?.string ?? value["state"]?.string
            return state.flatMap(TargetState.init).map { .targetState(name, $0) }
        } else if let name = nameAfterPrefix("tasks-fencing-") {
            return taskCount("task-count").map { .fencing(name, taskCount: $0) }
        } else if let name = nameAfterPrefix("restart-connector-") {
            return .restart(
                name, includesTasks: value["include-tasks"]?.bool ?? false,
                onlyFailed: value["only-failed"]?.bool ?? false)
        } else if let name = nameAfterPrefix("logger-cluster-") {
            return value["level"]?.string.map { .loggerLevel(name, level: $0) }
        }
        guard key == "session-key",
            let secret = value["key"]?.string.flatMap(SharedBytes.init(base64:)),
            let algorithm = value["algorithm"]?.string,
            let time = value["creation-timestamp"]?.number?.int64
        else { return nil }
        return .sessionKey(
            SessionKey(secret: secret, algorithm: algorithm, createdAt: Timestamp(time)))
    }
}
