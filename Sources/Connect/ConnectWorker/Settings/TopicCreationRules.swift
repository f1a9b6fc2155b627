internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Patterns

/// A source connector's `topic.creation` settings, which describe the topics that the worker creates for it (KIP-158).
struct TopicCreationRules {
    private struct CreationGroup {
        let include: [CapturingPattern]
        let exclude: [CapturingPattern]
        let template: NewTopic
    }

    private static let partitions = ConfigKey.int(
        "partitions", in: -1...Int(Int32.max), "The number of partitions of a new topic."
    ).require("The value must be positive, or -1 for the broker's default.") { $0 != 0 }
    private static let replicas = WorkerSetting.countOrBrokerDefault(
        "replication.factor", nil, "The replication factor of a new topic.")
    private static let (include, exclude) = (patternListKey("include"), patternListKey("exclude"))

    private var groups: [CreationGroup] = []

    private static func patternListKey(_ name: String) -> ConfigKey<[CapturingPattern]> {
        ConfigKey.list(name, default: [], "Patterns for topic names.").map {
            texts throws(InvalidValue) in
            do { return try texts.map(CapturingPattern.init) } catch {
                throw InvalidValue("\(error)")
            }
        }
    }

    /// Parses the rules. Each group inherits the settings of the group `default`.
    init(_ config: Config) throws(ConnectError) {
        let all = config.properties.withPrefix("topic.creation.").filter {
            $0.key != "groups" && $0.key != "enable"
        }
        guard !all.isEmpty else { return }
        let defaults = all.withPrefix("default.").filter {
            $0.key != "include" && $0.key != "exclude"
        }
        let definition: ConfigDefinition = [
            Self.partitions, Self.replicas, Self.include, Self.exclude,
        ]
        for name in config[ConnectorSetting.topicGroups].filter({ $0 != "default" }) + ["default"] {
            let own = name == "default" ? ["include": ".*"] : all.withPrefix(name + ".")
            let group: Config
            do { group = try definition.parse(defaults.merging(own) { $1 }) } catch {
                throw ConnectError(
                    .config, "A setting in topic.creation.\(name) is invalid: \(error)")
            }
            var template = NewTopic(name: "")
            template.partitionCount = Int32(group[Self.partitions])
            template.replicationFactor = Int16(group[Self.replicas])
            template.configs = group.properties.filter { setting in
                !definition.entries.contains { $0.name == setting.key }
            }
            .sorted { $0.key < $1.key }.map { ConfigSetting($0.key, $0.value) }
            groups.append(
                CreationGroup(
                    include: group[Self.include], exclude: group[Self.exclude], template: template))
        }
    }

    /// Returns the settings for a new topic from the first matching rule group, or nil if the connector has no rules.
    func newTopic(_ name: String) throws(ConnectError) -> NewTopic? {
        do {
            let group = try groups.first { group in
                try group.include.contains { try $0.matches(name) }
                    && !group.exclude.contains { try $0.matches(name) }
            }
            var topic = group?.template
            topic?.name = Identifier(name)
            return topic
        } catch {
            throw ConnectError(
                .config, "A topic.creation pattern cannot be applied to topic \(name): \(error).")
        }
    }
}
