internal import InternalRecords
internal import Metadata
public import Configuration
public import Model

/// A topic to be made.
public struct NewTopic: Sendable {
    public var name: Identifier
    /// -1 for the cluster's default.
    public var partitions: Int32
    /// -1 for the cluster's default.
    public var replicationFactor: Int16
    /// Replicas by partition number, given by hand; then the two numbers above are -1.
    public var assignments: [(partition: Int32, replicas: [BrokerID])]
    /// Settings; a nil value means the default.
    public var configs: [(name: String, value: String?)]

    public init(
        name: Identifier, partitions: Int32 = -1, replicationFactor: Int16 = -1,
        assignments: [(partition: Int32, replicas: [BrokerID])] = [],
        configs: [(name: String, value: String?)] = []
    ) {
        self.name = name
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.assignments = assignments
        self.configs = configs
    }
}

/// A topic that was made, or would have been.
public struct CreatedTopic: Sendable {
    /// `.zero` if it was only validated.
    public let id: TopicID
    public let partitions: Int32
    public let replicationFactor: Int16
    /// The settings in force for it, sorted by name (KIP-525).
    public let configs: [ResolvedSetting]

    public init(
        id: TopicID, partitions: Int32, replicationFactor: Int16, configs: [ResolvedSetting]
    ) {
        self.id = id
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.configs = configs
    }
}

/// What became of one topic of a request.
public struct TopicResult<Value: Sendable>: Sendable {
    public let name: Identifier
    public let outcome: Result<Value, ControllerError>

    public init(name: Identifier, outcome: Result<Value, ControllerError>) {
        self.name = name
        self.outcome = outcome
    }

    /// The same, if success is not known in time: what was refused stays refused with its reason.
    public func overtaken(by error: ControllerError) -> TopicResult {
        guard case .success = outcome else { return self }
        return TopicResult(name: name, outcome: .failure(error))
    }
}
