/// A stored topic config that has no effect, because Martlet does not know its name or rejects its value. Another
/// release, such as Kafka 3, has stored the config. Martlet keeps the config for a rollback.
public struct IgnoredTopicConfig: Equatable, Sendable {
    public let name: String
    /// The reason why the first of the topics cannot use the config.
    public let cause: String
    /// The topics that have the config, sorted by name.
    public private(set) var topics: [String]

    /// Returns the ignored configs among the overrides of the topics, sorted by name.
    public static func all(in overrides: [(topic: String, configs: [String: String])]) -> [Self] {
        var found: [String: Self] = [:]
        for (topic, configs) in overrides.sorted(by: { $0.topic < $1.topic }) {
            for (name, value) in configs where !SettingTables.isStoredState(name) {
                do {
                    _ = try TopicConfiguration.check(name, value)
                } catch {
                    let cause = SettingTables.removalHint(ofTopicSetting: name) ?? error.message
                    found[name, default: Self(name: name, cause: cause, topics: [])].topics.append(
                        topic)
                }
            }
        }
        return found.values.sorted { $0.name < $1.name }
    }
}
