internal import ConnectAPI
internal import Model

/// The settings that the connectors of one replication flow share. This type corresponds to Kafka's
/// `MirrorConnectorConfig`.
struct ReplicationFlow: Sendable {
    let config: Config
    let sourceAlias: String
    let targetAlias: String
    let policy: ReplicationPolicy

    init(_ config: Config) {
        self.config = config
        sourceAlias = config[MirrorSetting.sourceAlias]
        targetAlias = config[MirrorSetting.targetAlias]
        let separator = config[MirrorSetting.separator]
        policy = ReplicationPolicy(
            keepsNames: config[MirrorSetting.policy] == "IdentityReplicationPolicy",
            separator: separator,
            internalSeparator: config[MirrorSetting.separatesInternalTopics] ? separator : ".")
    }

    func alias(of side: MirrorSetting.Side) -> String {
        side == .source ? sourceAlias : targetAlias
    }

    func remoteTopic(_ topic: Identifier) -> Identifier {
        Identifier(policy.remoteTopic(topic.text, from: sourceAlias))
    }

    func remotePartition(_ partition: TopicPartition) -> TopicPartition {
        TopicPartition(remoteTopic(partition.topic), partition.partition)
    }

    var checkpointsTopic: Identifier { Identifier(policy.checkpointsTopic(source: sourceAlias)) }

    // MARK: The source and checkpoint connectors

    var offsetSyncsSide: MirrorSetting.Side { config[MirrorSetting.offsetSyncsLocation] }

    /// The name of the offset-syncs topic. The name contains the alias of the cluster that does not host the topic.
    var offsetSyncsTopic: Identifier {
        Identifier(
            policy.offsetSyncsTopic(peer: offsetSyncsSide == .source ? targetAlias : sourceAlias))
    }

    /// How long a task blocks in one poll. The worker commits and pauses only between polls.
    var pollTimeout: Duration { min(config[MirrorSetting.pollTimeout], .milliseconds(500)) }

    func makeTopicFilter() -> NameFilter {
        NameFilter(
            include: config[MirrorSetting.topics], exclude: config[MirrorSetting.excludedTopics])
    }

    /// Distributes `items` round-robin among at most `maxTasks` tasks, and returns the settings of each task.
    func taskConfigs<Item>(
        for items: [Item], maxTasks: Int, assignment: ([Item]) -> [String: String]
    ) -> [[String: String]] {
        let count = min(maxTasks, items.count)
        return (0..<count).map { index in
            var settings = assignment(
                stride(from: index, to: items.count, by: count).map { items[$0] })
            settings["task.index"] = String(index)
            return config.properties.merging(settings) { $1 }
        }
    }
}

/// Returns true for the client settings that apply to all kinds of clients of a cluster.
func isConnectionSetting(_ name: String) -> Bool {
    name == "bootstrap.servers" || name == "security.protocol" || name.hasPrefix("ssl.")
        || name.hasPrefix("sasl.")
}
