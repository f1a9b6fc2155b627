internal import Client
internal import Model

/// A snapshot of a running cluster's state, which is the input of the checks in `ClusterChecks`.
struct ClusterSnapshot: Sendable {
    /// The result of connecting to a broker's advertised address.
    enum Reachability: Hashable, Sendable {
        case reachable
        /// The broker is running, but its advertised address is not reachable from this machine.
        case advertisedAddressUnreachable(reason: String)
        /// The connection failed, and nothing indicates that the broker is running.
        case down(reason: String)
        /// The broker accepts connections but does not respond.
        case unresponsive(reason: String)
        case otherCluster(String)
        case otherNode
        /// The broker was not probed, because it is fenced.
        case notProbed
    }

    struct Topic: Sendable {
        let description: TopicDescription
        let minInSync: Int?
        let allowsUncleanElection: Bool
    }

    struct BrokerLogDirectories: Sendable {
        let broker: BrokerID
        let result: Result<[LogDirectoryDescription], ClientError>
    }

    /// The values of `replicaSettings` on one broker. Their valid range depends on the number of brokers.
    struct BrokerReplicationConfigs: Sendable {
        let broker: BrokerID
        let settings: [String: Int]
    }

    var cluster: ClusterDescription
    var quorum = Result<QuorumDescription, ClientError>.failure(.closed)
    var reachability: [BrokerID: Reachability] = [:]
    /// Brokers that respond to clients but cannot reach the active controller.
    var isolatedBrokers: [BrokerID] = []
    var topics: [Topic] = []
    /// The error that prevented listing or describing the topics.
    var topicsFailure: ClientError?
    /// The replicas that ongoing reassignments are adding.
    var addingReplicas: [TopicPartition: Set<BrokerID>] = [:]
    var directories: [BrokerLogDirectories] = []
    var replicationConfigs: [BrokerReplicationConfigs] = []
    /// The largest record timestamp of each partition for which a broker returned one.
    var maxTimestamps: [(partition: TopicPartition, time: Timestamp)] = []
    /// The local wall-clock time at which the quorum and the record timestamps were queried.
    var now: Timestamp

    /// The broker configs that specify a number of replicas.
    static let replicaSettings = [
        "default.replication.factor", "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "share.coordinator.state.topic.replication.factor",
        "min.insync.replicas", "transaction.state.log.min.isr",
        "share.coordinator.state.topic.min.isr",
    ]

    /// The unfenced brokers.
    var unfencedBrokers: [NodeDescription] { cluster.nodes.filter { !$0.isFenced } }

    /// Every partition with its topic.
    var partitions: [(topic: Topic, partition: PartitionDescription)] {
        topics.flatMap { topic in topic.description.partitions.map { (topic, $0) } }
    }
}
