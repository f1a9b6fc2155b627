package import ClientRuntime
package import Model
internal import WireMessages

/// A snapshot of a running cluster's state, which is the input of the checks in `ClusterChecks`.
package struct ClusterSnapshot: Sendable {
    /// The result of connecting to a broker's advertised address.
    package enum Reachability: Hashable, Sendable {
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

    package struct Topic: Sendable {
        package let description: TopicDescription
        package let minInSync: Int?
        package let allowsUncleanElection: Bool

        package init(description: TopicDescription, minInSync: Int?, allowsUncleanElection: Bool) {
            self.description = description
            self.minInSync = minInSync
            self.allowsUncleanElection = allowsUncleanElection
        }
    }

    package struct BrokerLogDirectories: Sendable {
        package let broker: BrokerID
        package let result: Result<[LogDirectoryDescription], ClientError>

    }

    /// One broker's replication configs, such as replication factors. The valid range of these configs depends on the
    /// number of brokers.
    package struct BrokerReplicationConfigs: Sendable {
        package let broker: BrokerID
        package let settings: [String: Int]

    }

    package var cluster: ClusterDescription
    package var quorum = Result<QuorumDescription, ClientError>.failure(.closed)
    package var reachability: [BrokerID: Reachability] = [:]
    /// Brokers that respond to clients but cannot reach the active controller.
    package var isolatedBrokers: [BrokerID] = []
    /// The responses of each server. The health checks compare them to detect servers that disagree.
    var views: [ServerResponses] = []
    package var topics: [Topic] = []
    /// The error that prevented listing or describing the topics.
    package var topicsFailure: ClientError?
    /// The replicas that ongoing reassignments are adding.
    package var addingReplicas: [TopicPartition: Set<BrokerID>] = [:]
    package var directories: [BrokerLogDirectories] = []
    package var setAsideRecords: [BrokerSetAsideRecords] = []
    package var tieredPartitions: [BrokerTieredPartitions] = []
    package var replicationConfigs: [BrokerReplicationConfigs] = []
    /// The largest record timestamp of each partition, if its leader returned the timestamp.
    package var maxTimestamps: [(partition: TopicPartition, time: Timestamp)] = []
    /// The brokers to which the checks of individual brokers are limited, or nil to check all brokers.
    var examinedBrokers: Set<BrokerID>?
    /// The local wall-clock time at which the quorum and the record timestamps were queried.
    package var now: Timestamp

    /// The names of the broker configs whose value is a number of replicas.
    package static let replicaSettings = [
        "default.replication.factor", "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "share.coordinator.state.topic.replication.factor",
        "min.insync.replicas", "transaction.state.log.min.isr",
        "share.coordinator.state.topic.min.isr",
    ]

    /// The age of this snapshot's metadata, according to the broker that supplied the metadata. The age is nil if that
    /// broker runs Apache Kafka or has never confirmed its metadata with a controller.
    package var metadataAge: Duration? { cluster.healthReport?.metadataAge }

    /// A line of text that names the broker that supplied the metadata and its age, or nil for Apache Kafka.
    package var metadataSummary: String? {
        guard let report = cluster.healthReport else { return nil }
        let age = report.metadataAge.map { "\($0.tenthsOfSeconds) s old" } ?? "of unknown age"
        return "Metadata: from broker \(report.brokerID.rawValue), \(age)"
            + (report.isMetadataStale ? " (stale)" : "")
    }

    package var unfencedBrokers: [NodeDescription] { cluster.nodes.filter { !$0.isFenced } }

    var examinedNodes: [NodeDescription] {
        cluster.nodes.filter { examinedBrokers?.contains($0.id) ?? true }
    }

    /// All partitions in the snapshot, each paired with its topic.
    package var partitions: [(topic: Topic, partition: PartitionDescription)] {
        topics.flatMap { topic in topic.description.partitions.map { (topic, $0) } }
    }
}
