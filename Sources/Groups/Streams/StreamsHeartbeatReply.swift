public import Model

/// Something that members of a streams group should know, and go on.
public struct StreamsStatus: Error, Equatable, Sendable {
    /// With the numbers of the protocol.
    public enum Kind: Int8, Sendable {
        case staleTopology = 0
        case missingSourceTopics = 1
        case incorrectlyPartitionedTopics = 2
        case missingInternalTopics = 3
        case shutdownApplication = 4
        case assignmentDelayed = 5
    }

    public let kind: Kind
    public var detail: String

    init(_ kind: Kind, _ detail: String) {
        self.kind = kind
        self.detail = detail
    }
}

/// A topic that an application keeps for itself, as it is to be made.
public struct StreamsTopic: Equatable, Sendable {
    public let name: Identifier
    public let partitionCount: Int32
    /// -1 for the cluster's own.
    public let replicationFactor: Int16
    public let configs: [(name: String, value: String)]

    public static func == (a: Self, b: Self) -> Bool {
        a.name == b.name && a.partitionCount == b.partitionCount
            && a.replicationFactor == b.replicationFactor
            && a.configs.elementsEqual(b.configs) { $0 == $1 }
    }
}

/// What is to be found at an endpoint: the partitions that a member's tasks read.
public struct EndpointPartitions: Equatable, Sendable {
    public typealias Topic = (name: Identifier, partitions: [Int32])

    public let endpoint: StreamsEndpoint
    public let active: [Topic]
    /// Of standby and warm-up tasks.
    public let standby: [Topic]

    public static func == (a: Self, b: Self) -> Bool {
        a.endpoint == b.endpoint && a.active.elementsEqual(b.active) { $0 == $1 }
            && a.standby.elementsEqual(b.standby) { $0 == $1 }
    }
}

/// What a member of a streams group learns from a heartbeat.
public struct StreamsHeartbeatReply: Equatable, Sendable {
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    public var interval = Duration.zero
    /// How often members tell how far the state of their tasks is.
    public var offsetInterval = Duration.zero
    /// How many records a copy of a state may lack to count as complete.
    public var acceptableLag: Int64 = 0
    public var statuses: [StreamsStatus] = []
    /// What it is to have from now on; nil if that has not changed since it was last told.
    public var tasks: StreamsTasks?
    public var endpointEpoch: Int32 = 0
    /// Nil if nothing has changed since the member was last told.
    public var endpoints: [EndpointPartitions]?
    /// Topics that are to be made, if the member's client may do that.
    public var missingTopics: [StreamsTopic] = []

    public init() {}
}
