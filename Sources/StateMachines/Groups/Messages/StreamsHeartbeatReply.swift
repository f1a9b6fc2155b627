public import Model

/// A status in a StreamsGroupHeartbeat response. It reports a condition without failing the request.
public struct StreamsStatus: Error, Equatable, Sendable {
    /// The status code. Raw values are those of the wire protocol.
    public enum Kind: Int8, Sendable {
        case staleTopology = 0
        case missingSourceTopics = 1
        case incorrectlyPartitionedTopics = 2
        case missingInternalTopics = 3
        case shutdownApplication = 4
        case assignmentDelayed = 5
        case missingClientTags = 6
    }

    public let kind: Kind
    public var detail: String

    init(_ kind: Kind, _ detail: String) {
        self.kind = kind
        self.detail = detail
    }
}

/// The specification of an internal (repartition or changelog) topic to create.
public struct StreamsInternalTopic: Equatable, Sendable {
    public let name: Identifier
    public let partitionCount: Int32
    /// The replication factor, or -1 for the cluster default.
    public let replicationFactor: Int16
    public let configs: [(name: String, value: String)]

    public static func == (a: Self, b: Self) -> Bool {
        a.name == b.name && a.partitionCount == b.partitionCount
            && a.replicationFactor == b.replicationFactor
            && a.configs.elementsEqual(b.configs) { $0 == $1 }
    }
}

/// The input partitions of the tasks that a member serves at its endpoint.
public struct EndpointPartitions: Equatable, Sendable {
    public typealias Topic = (name: Identifier, partitions: [Int32])

    public let endpoint: StreamsEndpoint
    public let active: [Topic]
    /// The input partitions of standby and warm-up tasks.
    public let standby: [Topic]

    public static func == (a: Self, b: Self) -> Bool {
        a.endpoint == b.endpoint && a.active.elementsEqual(b.active) { $0 == $1 }
            && a.standby.elementsEqual(b.standby) { $0 == $1 }
    }
}

/// A StreamsGroupHeartbeat response.
public struct StreamsHeartbeatReply: Equatable, Sendable {
    public var memberID: Identifier = ""
    public var epoch: Int32 = 0
    public var interval = Duration.zero
    /// The interval at which members report the changelog offsets of their tasks.
    public var offsetInterval = Duration.zero
    /// The maximum lag, in records, at which a task's state counts as caught up.
    public var acceptableLag: Int64 = 0
    public var statuses: [StreamsStatus] = []
    /// The member's assigned tasks, or nil if they are unchanged since the last response.
    public var tasks: StreamsTasks?
    /// True if the member should send the description of its topology (KIP-1331).
    public var requestsTopologyDescription = false
    public var endpointEpoch: Int32 = 0
    /// The partitions served at each endpoint, or nil if the member already has the current `endpointEpoch`.
    public var endpoints: [EndpointPartitions]?
    /// Missing internal topics, which the broker creates if the member's client is authorized to do so.
    public var missingTopics: [StreamsInternalTopic] = []

    public init() {}
}
