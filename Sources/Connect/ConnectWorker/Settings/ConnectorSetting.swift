package import ConnectAPI
internal import ConnectCore

/// The table of the connector settings that the worker interprets. It corresponds to Kafka's `ConnectorConfig`,
/// `SourceConnectorConfig` and `SinkConnectorConfig`.
package enum ConnectorSetting {
    enum Tolerance: String, CaseIterable {
        case none, all
    }

    enum ExactlyOnce: String, CaseIterable {
        case requested, required
    }

    static let name = ConfigKey.string("name", "The connector's unique name.").nonEmpty()
        .require("The name must have at most 1000 bytes and no control characters.") {
            $0.utf8.count <= 1_000
                && !$0.unicodeScalars.contains { $0.properties.generalCategory == .control }
        }.importance(.high).group("Common")
    static let className = ConfigKey.string(
        "connector.class", "The connector's class name or alias."
    ).importance(.high).group("Common")
    static let tasksMax = ConfigKey.int(
        "tasks.max", default: 1, in: 1...ConfigRecord.tasksMax,
        "The maximum number of tasks that the connector may run."
    ).importance(.high).group("Common")
    static let enforcesTasksMax = ConfigKey.boolean(
        "tasks.max.enforce", default: true,
        "Whether the connector fails if it generates more tasks than tasks.max allows."
    ).group("Common")
    static let keyConverter = ConfigKey.className(
        "key.converter", "The converter class for record keys. Overrides the worker's setting."
    ).optional().group("Common")
    static let valueConverter = ConfigKey.className(
        "value.converter", "The converter class for record values. Overrides the worker's setting."
    ).optional().group("Common")
    static let headerConverter = ConfigKey.className(
        "header.converter",
        "The converter class for record headers. Overrides the worker's setting."
    ).optional().group("Common")
    /// Kafka's settings for loading classes and for expiring secrets. These settings have no effect, but tools expect
    /// them in a validation result.
    private static let ignored: ConfigDefinition = [
        pluginVersionKey("connector"), pluginVersionKey("key.converter"),
        pluginVersionKey("value.converter"), pluginVersionKey("header.converter"),
        ConfigKey.string(
            "config.action.reload", default: "restart",
            "Has no effect, because the values of the built-in config providers do not expire."
        ).group("Common"),
    ]
    static let transforms = aliasListKey(
        "transforms", "The aliases of the transforms, in the order in which they apply."
    ).group("Transforms")
    static let predicates = aliasListKey(
        "predicates", "The aliases of the predicates that transforms use."
    ).group("Predicates")

    static let retryTimeout = ConfigKey.long(
        "errors.retry.timeout", default: 0, in: -1...Int.max,
        "How long a converter or transform is retried after a retriable error, in milliseconds. -1 means forever."
    ).group("Error Handling")
    static let retryBackoffMax = ConfigKey.milliseconds(
        "errors.retry.delay.max.ms", default: 60_000,
        "The maximum delay between retries of a failed converter or transform."
    ).group("Error Handling")
    static let tolerance = ConfigKey<Tolerance>.choice(
        "errors.tolerance", default: Tolerance.none,
        "Whether a record that cannot be processed fails the task (none) or is skipped (all)."
    ).group("Error Handling")
    static let logsErrors = ConfigKey.boolean(
        "errors.log.enable", default: false,
        "Whether the worker logs each record that cannot be processed."
    ).group("Error Handling")
    static let logsMessages = ConfigKey.boolean(
        "errors.log.include.messages", default: false,
        "Whether the log line for a failed record identifies the record."
    ).group("Error Handling")

    static let topics = ConfigKey.list("topics", default: [], "The topics that the sink reads.")
        .require(TopicName.rule) { $0.allSatisfy { $0.isEmpty || TopicName.isValid($0) } }
        .importance(.high).group("Common")
    static let topicsPattern = ConfigKey.string(
        "topics.regex", default: "", "A regular expression for the topics that the sink reads."
    ).importance(.high).group("Common")
    static let deadLetterTopic = ConfigKey.string(
        "errors.deadletterqueue.topic.name", default: "",
        "The dead-letter topic, to which a sink writes the records that it cannot process."
    ).require(TopicName.rule) { $0.isEmpty || TopicName.isValid($0) }.group("Error Handling")
    static let deadLetterReplicas = WorkerSetting.countOrBrokerDefault(
        "errors.deadletterqueue.topic.replication.factor", 3,
        "The replication factor with which the worker creates a missing dead-letter topic."
    ).group("Error Handling")
    static let addsDeadLetterHeaders = ConfigKey.boolean(
        "errors.deadletterqueue.context.headers.enable", default: false,
        "Whether dead-letter records have headers that describe their origin and the error."
    ).group("Error Handling")

    static let topicGroups = aliasListKey(
        "topic.creation.groups",
        "The names of the rule groups that configure the topics that the worker creates."
    ).group("Topic Creation")
    static let exactlyOnce = ConfigKey<ExactlyOnce>.choice(
        "exactly.once.support", default: .requested,
        "If the value is required, the connector is rejected unless it can deliver records exactly once."
    ).group("Exactly Once Support")
    static let boundary = ConfigKey<TransactionBoundary>.choice(
        "transaction.boundary", default: .poll,
        "When an exactly-once task commits: after each poll, at an interval, or when the connector requests it."
    ).group("Exactly Once Support")
    static let boundaryInterval = ConfigKey.milliseconds(
        "transaction.boundary.interval.ms",
        "The time between commits if transaction.boundary is interval. The default is offset.flush.interval.ms."
    ).optional().group("Exactly Once Support")
    static let offsetsTopic = ConfigKey.string(
        "offsets.storage.topic",
        "A separate topic that stores the source offsets of this connector."
    ).require(TopicName.rule) { TopicName.isValid($0) }.optional().group("offsets.topic")

    package static let common: ConfigDefinition =
        [
            name, className, tasksMax, enforcesTasksMax, keyConverter, valueConverter,
            headerConverter, transforms, predicates, retryTimeout, retryBackoffMax, tolerance,
            logsErrors, logsMessages,
        ] + ignored
    package static let sink: ConfigDefinition = [
        topics, topicsPattern, deadLetterTopic, deadLetterReplicas, addsDeadLetterHeaders,
    ]
    package static let source: ConfigDefinition = [
        topicGroups, exactlyOnce, boundary, boundaryInterval, offsetsTopic,
    ]

    static func definition(for plugin: Plugin) -> ConfigDefinition {
        common + (plugin.kind == .sink ? sink : source)
    }

    private static func pluginVersionKey(_ plugin: String) -> ConfigKey<String?> {
        ConfigKey.string(
            "\(plugin).plugin.version",
            "Has no effect, because a worker has one version of each plug-in."
        ).optional().group("Common")
    }

    private static func aliasListKey(_ name: String, _ documentation: String) -> ConfigKey<[String]>
    {
        ConfigKey.list(name, default: [], documentation)
            .require("The list must have at most 100 distinct, non-empty aliases.") {
                $0.count <= 100 && Set($0).count == $0.count && !$0.contains("")
            }
    }
}
