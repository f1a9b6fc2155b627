internal import Balancing
internal import Configuration
internal import Model

/// The state of a cluster that resource files can declare.
struct ObservedCluster: Sendable {
    struct Topic: Sendable {
        /// The configs in which a reassignment or a restore keeps its state. They are neither exported nor pruned.
        static let stateKeys =
            ThrottleMark.listKeys + [RestoreSettings.producerName, RestoreSettings.boundaryName]

        let id: TopicID
        /// The number of replicas of each partition, after the reassignments in progress.
        var replicaCounts: [Int]
        /// The configs that are set on the topic itself.
        var overrides: [String: String] = [:]
        /// The effective value of every config.
        var effectiveConfigs: [String: String] = [:]

        /// The replication factor, or nil if the partitions have different numbers of replicas.
        var replicationFactor: Int? { Set(replicaCounts).count == 1 ? replicaCounts.first : nil }
    }

    struct User: Sendable {
        var mechanisms: [ScramMechanism] = []
        /// The ACLs that a `KafkaUser` can declare.
        var acls: [AclBinding] = []
        var quotas: [String: Double] = [:]
    }

    var clusterID = ""
    var topics: [Identifier: Topic] = [:]
    var users: [Identifier: User] = [:]
    var hasAuthorizer = true
    /// True if the host of an ACL can be a CIDR range. The value is read only if a declared ACL has such a host.
    var supportsCIDRAcls = false
    /// The brokers and their replicas. The layout is read only if a replication factor differs from its declaration.
    var layout: ClusterLayout?
    /// The ACLs, quotas and credentials that a `KafkaUser` cannot declare, as descriptions.
    var undeclarable: [String] = []
}
