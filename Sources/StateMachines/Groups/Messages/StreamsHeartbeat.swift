public import InternalRecords
public import Model

/// The address at which a member serves interactive queries (`application.server`).
public struct StreamsEndpoint: Equatable, Sendable {
    public let host: String
    public let port: UInt16

    public init(host: String, port: UInt16) {
        self.host = host
        self.port = port
    }
}

/// A StreamsGroupHeartbeat request (KIP-1071). A member uses it to join, renew its session, report tasks or leave.
public struct StreamsHeartbeat: Equatable, Sendable {
    public let groupID: Identifier
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    /// The endpoint information epoch that the member last received.
    public var endpointEpoch: Int32 = -1
    public var client = GroupClientInfo(id: "", host: "")
    /// True if the member requests a shutdown of the whole application.
    public var requestsShutdown = false
    // The optional fields below are nil if unchanged since the last heartbeat.
    public var instanceID: Identifier?
    public var rackID: Identifier?
    public var rebalanceTimeout: Duration?
    /// The application's topology. It is sent only when joining.
    public var topology: StreamsGroupTopologyValue?
    /// The process that the member is a thread of.
    public var processID: Identifier?
    public var endpoint: StreamsEndpoint?
    public var tags: [Identifier: Identifier]?
    /// The tasks that the member currently owns.
    public var owned: StreamsTasks?
    /// True if only some of the active, standby and warm-up task lists were sent, which makes the request invalid.
    public var isOwnedIncomplete = false
    /// The positions up to which the member has restored its tasks' state.
    public var taskOffsets: [StreamsTaskOffset]?
    /// The end positions of the tasks' changelogs.
    public var taskEndOffsets: [StreamsTaskOffset]?
    /// True if the request version can receive the MISSING_CLIENT_TAGS status. Older clients fail on it.
    public var supportsMissingTagsStatus = false
    /// True if the request version is recent enough that its client can report task offsets.
    public var supportsTaskOffsets = false

    public init(_ groupID: Identifier) { self.groupID = groupID }

    var isJoining: Bool { epoch == 0 }

    /// The response to a request that is invalid regardless of group state. As in Kafka, any broker sends it.
    public var validationReply: GroupReply? { validationError.map { .error($0.code, $0.message) } }

    /// The error if the request is invalid regardless of group state; otherwise nil.
    var validationError: GroupRequestError? {
        func invalid(_ text: String) -> GroupRequestError {
            GroupRequestError(.invalidRequest, text)
        }
        if memberID.isEmpty { return invalid("MemberId can't be empty.") }
        if groupID.isEmpty { return invalid("GroupId can't be empty.") }
        if instanceID?.isEmpty == true { return invalid("InstanceId can't be empty.") }
        if rackID?.isEmpty == true { return invalid("RackId can't be empty.") }
        if epoch < MemberEpoch.temporaryLeave {
            return invalid("MemberEpoch is \(epoch), but must be greater than or equal to -2.")
        }
        if epoch == MemberEpoch.temporaryLeave, instanceID == nil {
            return invalid("InstanceId can't be null.")
        }
        if isOwnedIncomplete {
            return invalid("If one task-type is non-null, all must be non-null.")
        }
        for case let offsets? in [taskOffsets, taskEndOffsets]
        where Set(offsets.map(\.task)).count < offsets.count {
            return invalid("Task offsets must not contain a task more than once.")
        }
        guard isJoining else {
            return topology == nil
                ? nil : invalid("Topology can only be provided when (re-)joining.")
        }
        if rebalanceTimeout == nil {
            return invalid("RebalanceTimeoutMs must be provided in first request.")
        }
        guard owned?.isEmpty == true else {
            return invalid("Tasks must be non-null and empty when (re-)joining.")
        }
        guard let topology else { return invalid("Topology must be non-null when (re-)joining.") }
        return topology.validationError
    }
}

extension StreamsGroupTopologyValue {
    /// The maximum total number of subtopologies, topics and copartition groups in a topology. A larger topology would
    /// not fit in one log record.
    static let maxSize = 20_000

    private var size: Int {
        subtopologies.reduce(0) { size, part in
            size + 1 + part.sourceTopics.count + part.repartitionSinkTopics.count
                + part.repartitionSourceTopics.count + part.stateChangelogTopics.count
                + part.copartitionGroups.count
        }
    }

    /// The error if the topology is invalid regardless of cluster metadata; otherwise nil.
    fileprivate var validationError: GroupRequestError? {
        guard size <= Self.maxSize else {
            return GroupRequestError(
                .streamsInvalidTopology,
                "The topology has more than \(Self.maxSize) subtopologies, topics and copartition groups."
            )
        }
        var ids: Set<Identifier> = []
        for part in subtopologies {
            if !part.sourceTopicRegex.isEmpty {
                return GroupRequestError(
                    .invalidRequest, "Regular expressions for source topics are not supported yet.")
            }
            if let text = part.validationError {
                return GroupRequestError(.streamsInvalidTopology, text)
            }
            guard ids.insert(part.subtopologyID).inserted else {
                return GroupRequestError(
                    .streamsInvalidTopology, "Subtopology \(part.subtopologyID) is defined twice.")
            }
        }
        return nil
    }
}

extension StreamsGroupTopologyValue.Subtopology {
    fileprivate var validationError: String? {
        for topic in stateChangelogTopics where topic.partitions != 0 {
            return "Changelog topic \(topic.name) must have an undefined partition count, "
                + "but it is set to \(topic.partitions)."
        }
        for topic in repartitionSourceTopics where topic.partitions < 0 {
            return "Repartition topic \(topic.name) cannot have \(topic.partitions) partitions."
        }
        if sourceTopics.isEmpty, repartitionSourceTopics.isEmpty {
            return "Subtopology \(subtopologyID) has no source topics."
        }
        let isComplete = copartitionGroups.allSatisfy { group in
            group.sourceTopics.allSatisfy { sourceTopics.indices.contains(Int($0)) }
                && group.repartitionSourceTopics.allSatisfy {
                    repartitionSourceTopics.indices.contains(Int($0))
                }
        }
        return isComplete
            ? nil
            : "A copartition group of subtopology \(subtopologyID) has an invalid topic index."
    }
}
