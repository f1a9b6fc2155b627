package import Bytes
package import Model

/// The topics and partition leaders of the source cluster, as one broker reports them.
package struct ClusterTopology: Equatable, Sendable {
    package struct Partition: Equatable, Sendable {
        package let topicID: TopicID
        package let leader: BrokerID
        package let leaderEpoch: LeaderEpoch
        package let replicationFactor: Int

        package init(
            topicID: TopicID, leader: BrokerID, leaderEpoch: LeaderEpoch, replicationFactor: Int
        ) {
            self.topicID = topicID
            self.leader = leader
            self.leaderEpoch = leaderEpoch
            self.replicationFactor = replicationFactor
        }
    }

    package let clusterID: String
    /// The brokers in ascending order.
    package let brokers: [BrokerID]
    /// The partitions of the selected topics, of `__consumer_offsets` and of `__transaction_state`.
    package let partitions: [TopicPartition: Partition]

    package init(clusterID: String, brokers: [BrokerID], partitions: [TopicPartition: Partition]) {
        self.clusterID = clusterID
        self.brokers = brokers.sorted()
        self.partitions = partitions
    }
}

/// The rule that selects the topics of a backup.
package struct TopicSelection {
    package static let offsetsTopic: Identifier = "__consumer_offsets"
    package static let transactionsTopic: Identifier = "__transaction_state"
    package static let shareStateTopic: Identifier = "__share_group_state"
    /// The topics whose records refer to the brokers or the remote storage of the source cluster.
    private static let clusterSpecificTopics: Set<Identifier> = [
        shareStateTopic, .remoteLogMetadataTopic, "__cluster_metadata",
    ]

    private let matches: (Identifier) -> Bool

    /// - Parameter matches: The user's filter. The filter is not applied to the broker's internal topics.
    package init(matches: @escaping (Identifier) -> Bool) { self.matches = matches }

    /// Returns true if the backup copies a topic, or needs to know the topic's partition leaders.
    package func needsMetadata(_ topic: Identifier) -> Bool {
        topic == Self.offsetsTopic || topic == Self.transactionsTopic
            || !Self.clusterSpecificTopics.contains(topic) && matches(topic)
    }
}

/// The settings of the source cluster that a restore point stores.
package struct ClusterSettings: Sendable {
    /// The configs, ACLs and quotas, as framed metadata records in a deterministic order.
    package var records: [SharedBytes] = []
    /// Each topic's `delete.retention.ms`, which is how long compaction keeps tombstones and transaction markers.
    package var tombstoneRetention: [Identifier: Duration] = [:]
    /// The topics whose `cleanup.policy` includes `compact`.
    package var compactedTopics: Set<Identifier> = []
    /// The retention of each topic whose configs could be read.
    package var retention: [Identifier: RetentionLimits] = [:]
    /// Messages for the user that describe which settings could not be read.
    package var omissions: [String] = []

    package init() {}
}
