internal import ConnectAPI

/// The settings of the MirrorMaker connectors, with Kafka's names and defaults.
enum MirrorSetting {
    enum Side: String, CaseIterable {
        case source, target
    }

    /// The pair of settings `NAME.enabled` and `NAME.interval.seconds`, which schedule one kind of periodic work.
    struct Schedule {
        let isEnabled: ConfigKey<Bool>
        let seconds: ConfigKey<Int>

        init(_ name: String, isEnabled enabled: Bool = true, seconds interval: Int, _ work: String)
        {
            isEnabled = .boolean(name + ".enabled", default: enabled, "Whether to \(work).")
            seconds = .long(
                name + ".interval.seconds", default: interval,
                "How often to \(work), in seconds. A negative value means never.")
        }

        var definition: ConfigDefinition { [isEnabled, seconds] }

        /// Returns the interval, from 100 ms to one year, or nil if the work is disabled.
        func interval(in config: Config) -> Duration? {
            guard config[isEnabled], config[seconds] >= 0 else { return nil }
            return max(.seconds(min(config[seconds], 365 * 86_400)), .milliseconds(100))
        }
    }

    static let packageName = "org.apache.kafka.connect.mirror."

    private static func patternListKey(_ name: String, _ value: [String], _ documentation: String)
        -> ConfigKey<NamePatternList>
    {
        ConfigKey.list(name, default: value, documentation).map(NamePatternList.init)
    }

    private static func replicationFactorKey(_ name: String, _ value: Int, of topics: String)
        -> ConfigKey<Int16>
    {
        ConfigKey.int(
            name, default: value, in: -1...Int(Int16.max), "The replication factor of \(topics)."
        )
        .require("The value must be positive, or -1 for the broker's default.") { $0 != 0 }
        .map { Int16($0) }
    }

    /// Returns a setting that selects one of Kafka's built-in classes. The first class in `classes` is the default.
    private static func builtInClassKey(
        _ name: String, _ classes: String..., in prefix: String = packageName, role: String
    ) -> ConfigKey<String> {
        ConfigKey.className(name, default: prefix + classes[0], role).map {
            text throws(InvalidValue) in
            guard let known = classes.first(where: { text == $0 || text == prefix + $0 }) else {
                let choices = classes.map { prefix + $0 }.joined(separator: " or ")
                throw InvalidValue("Martlet cannot load Java classes. Use \(choices).")
            }
            return known
        }
    }

    private static func aliasKey(_ name: String, default value: String?, _ documentation: String)
        -> ConfigKey<String>
    {
        ConfigKey.string(name, default: value, documentation)
            .require("The value must have at most 200 bytes.") { $0.utf8.count <= 200 }
    }

    static let isEnabled = ConfigKey.boolean(
        "enabled", default: true, "Whether the source and checkpoint connectors do any work.")
    static let sourceAlias = aliasKey(
        "source.cluster.alias", default: nil,
        "The alias of the cluster from which topics are copied.")
    static let targetAlias = aliasKey(
        "target.cluster.alias", default: "target",
        "The alias of the cluster to which topics are copied.")
    static let adminTimeout = ConfigKey.int(
        "admin.timeout.ms", default: 60_000, in: 1...Int(Int32.max),
        "The timeout of an admin operation, such as creating a topic, in either cluster.")
    static let policy = builtInClassKey(
        "replication.policy.class", "DefaultReplicationPolicy", "IdentityReplicationPolicy",
        role: "The class that determines the names of mirrored topics in the target cluster.")
    static let separator = ConfigKey.string(
        "replication.policy.separator", default: ".",
        "The separator between the source cluster's alias and the original name in the name of a mirrored topic."
    )
    static let separatesInternalTopics = ConfigKey.boolean(
        "replication.policy.internal.topic.separator.enabled", default: true,
        "Whether the names of the offset-syncs and checkpoints topics use the separator (KIP-949).")
    private static let adminClass = builtInClassKey(
        "forwarding.admin.class", "ForwardingAdmin", in: "org.apache.kafka.clients.admin.",
        role: "The class of the admin client. Only the built-in class is supported.")

    static let topics = patternListKey(
        "topics", [".*"], "The topics to mirror, as names or regular expressions.")
    static let excludedTopics = patternListKey(
        "topics.exclude", [#"mm2.*\.internal"#, #".*\.replica"#, "__.*"],
        "The topics that are not mirrored, even if they match the setting topics."
    )
    private static let topicFilterClass = builtInClassKey(
        "topic.filter.class", "DefaultTopicFilter",
        role: "The class that selects the topics to mirror.")
    static let pollTimeout = ConfigKey.milliseconds(
        "consumer.poll.timeout.ms", default: 1_000, "How long a task waits for records in one poll."
    )
    static let emitsOffsetSyncs = ConfigKey.boolean(
        "emit.offset-syncs.enabled", default: true,
        "Whether to write the offset syncs that checkpoints need.")
    static let offsetSyncsLocation = ConfigKey<Side>.choice(
        "offset-syncs.topic.location", default: .source,
        "The cluster that stores the offset-syncs topic.")

    static let replicationFactor = replicationFactorKey(
        "replication.factor", 2, of: "new mirrored topics")
    static let offsetSyncsReplicas = replicationFactorKey(
        "offset-syncs.topic.replication.factor", 3, of: "the offset-syncs topic")
    static let offsetLagMax = ConfigKey.long(
        "offset.lag.max", default: 100, in: 0...Int.max,
        "The maximum number of records between two offset syncs.")
    static let mirrorsHeartbeats = ConfigKey.boolean(
        "heartbeats.replication.enabled", default: true,
        "Whether heartbeat topics are mirrored even if the topic filter rejects them.")
    static let excludedConfigs = patternListKey(
        "config.properties.exclude",
        [
            "follower.replication.throttled.replicas", "leader.replication.throttled.replicas",
            "message.timestamp.difference.max.ms", "log.message.timestamp.before.max.ms",
            "log.message.timestamp.after.max.ms", "message.timestamp.type",
            "unclean.leader.election.enable", "min.insync.replicas",
        ], "The topic settings that are not copied to the target cluster.")
    static let defaultsOrigin = ConfigKey<Side>.choice(
        "use.defaults.from", default: .target,
        "The cluster whose defaults apply to the settings that a source topic does not override.")
    private static let configFilterClass = builtInClassKey(
        "config.property.filter.class", "DefaultConfigPropertyFilter",
        role: "The class that selects the topic settings to copy.")
    static let refreshTopics = Schedule(
        "refresh.topics", seconds: 600, "look for new topics and partitions")
    static let syncConfigs = Schedule("sync.topic.configs", seconds: 600, "copy topic settings")
    static let syncAcls = Schedule("sync.topic.acls", seconds: 600, "copy the ACLs of topics")

    static let groups = patternListKey(
        "groups", [".*"], "The consumer groups whose offsets are translated to the target cluster.")
    static let excludedGroups = patternListKey(
        "groups.exclude", ["console-consumer-.*", "connect-.*", "__.*"],
        "The consumer groups whose offsets are not translated, even if they match the setting groups."
    )
    private static let groupFilterClass = builtInClassKey(
        "group.filter.class", "DefaultGroupFilter",
        role: "The class that selects the consumer groups.")
    static let checkpointsReplicas = replicationFactorKey(
        "checkpoints.topic.replication.factor", 3, of: "the checkpoints topic")
    static let refreshGroups = Schedule("refresh.groups", seconds: 600, "look for new groups")
    static let emitCheckpoints = Schedule("emit.checkpoints", seconds: 60, "write checkpoints")
    static let syncGroupOffsets = Schedule(
        "sync.group.offsets", isEnabled: false, seconds: 60,
        "commit translated offsets for groups that have no members in the target cluster")

    static let heartbeatsReplicas = replicationFactorKey(
        "heartbeats.topic.replication.factor", 3, of: "the heartbeats topic")
    static let emitHeartbeats = Schedule("emit.heartbeats", seconds: 1, "write heartbeats")

    private static let common: ConfigDefinition = [
        isEnabled, sourceAlias, targetAlias, adminTimeout, policy, separator,
        separatesInternalTopics, adminClass,
    ]
    private static let topicSelection: ConfigDefinition = [
        topics, excludedTopics, topicFilterClass, pollTimeout, emitsOffsetSyncs,
        offsetSyncsLocation,
    ]

    private static let sourceOnly: ConfigDefinition = [
        replicationFactor, offsetSyncsReplicas, offsetLagMax, mirrorsHeartbeats, excludedConfigs,
        defaultsOrigin, configFilterClass,
    ]
    private static let checkpointOnly: ConfigDefinition = [
        groups, excludedGroups, groupFilterClass, checkpointsReplicas,
    ]

    static let source =
        common + topicSelection + sourceOnly + refreshTopics.definition + syncConfigs.definition
        + syncAcls.definition
    static let checkpoint =
        common + topicSelection + checkpointOnly + refreshGroups.definition
        + emitCheckpoints.definition + syncGroupOffsets.definition
    static let heartbeat = common + emitHeartbeats.definition + [heartbeatsReplicas]
}
