internal import Configuration
internal import Metadata
package import Model
internal import ServerCore

/// The effective settings of the topics on one shard, derived from the metadata image and the broker configuration.
package final class TopicSettingsCache {
    private let context: ShardContext
    /// Cached settings of topics that have overrides, by topic name.
    private var settingsByTopic: [Identifier: TopicSettings] = [:]
    /// Cached settings shared by all topics without overrides. Nil until first used.
    private var defaultTopicSettings: TopicSettings?

    init(context: ShardContext) { self.context = context }

    func settings(of topic: Identifier) -> TopicSettings {
        if let known = settingsByTopic[topic] { return known }
        let overrides = context.image.config(of: ConfigResource(.topic, topic))
        if overrides.isEmpty, let defaultTopicSettings { return defaultTopicSettings }
        var texts: [String: String] = [:]
        for (name, value) in overrides { texts[name] = value }
        let topicSettings = TopicSettings(
            TopicConfiguration(overrides: texts, broker: context.brokerSettings),
            producerExpiration: context.brokerSettings.duration("producer.id.expiration.ms"))
        // Topics without overrides share one value. There may be thousands, and building one takes hundreds of lookups.
        if overrides.isEmpty {
            defaultTopicSettings = topicSettings
        } else {
            settingsByTopic[topic] = topicSettings
        }
        return topicSettings
    }

    /// Discards the cached settings of a topic whose configs have changed or that was deleted.
    package func invalidate(_ topic: Identifier) { settingsByTopic[topic] = nil }

    /// Discards all cached settings after the broker configuration has changed.
    package func invalidateAll() {
        settingsByTopic = [:]
        defaultTopicSettings = nil
    }
}
