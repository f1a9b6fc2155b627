internal import Configuration
internal import Health
internal import Metadata
package import Model
internal import Ports
internal import ServerCore
internal import Telemetry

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
        let resource = ConfigResource(.topic, topic)
        let overrides = context.image.config(of: resource)
        if overrides.isEmpty, let defaultTopicSettings { return defaultTopicSettings }
        var texts: [String: String] = [:]
        for (name, value) in overrides { texts[name] = value }
        let configuration = TopicConfiguration(overrides: texts, broker: context.brokerSettings)
        var topicSettings = TopicSettings(
            configuration,
            producerExpiration: context.brokerSettings.duration("producer.id.expiration.ms"),
            schemas: TopicSchemaVerifier(
                configuration.schemaValidation, topic: topic,
                directory: context.node.world.schemaDirectory))
        // As in Kafka, internal topics are never tiered.
        if InternalTopics.contains(topic) || topic == .remoteLogMetadataTopic {
            topicSettings.tiering = nil
        }
        if topicSettings.tiering != nil, !context.brokerSettings.isTieredStorageEnabled {
            warnOfTieredStorage(topic)
        }
        // Topics without overrides share one value. There may be thousands, and building one takes hundreds of lookups.
        if overrides.isEmpty {
            defaultTopicSettings = topicSettings
        } else {
            settingsByTopic[topic] = topicSettings
        }
        return topicSettings
    }

    /// Logs a warning for a tiered topic on a broker without tiered storage. The topic's replicas on this broker ignore
    /// the local retention and keep their log start offsets, so they can safely become leaders (decision 0089).
    private func warnOfTieredStorage(_ topic: Identifier) {
        context.node.log.write(
            .warn, "tieredTopicStoredLocally", peer: topic.text,
            [
                "topic": topic,
                "cause":
                    "This broker has no tiered storage. It cannot read remote records, and uploads nothing.",
                "remedy": Remedy.configureStore,
            ])
    }

    /// Discards the cached settings of a topic whose configs have changed or that was deleted.
    package func invalidate(_ topic: Identifier) { settingsByTopic[topic] = nil }

    /// Discards all cached settings after the broker configuration has changed.
    package func invalidateAll() {
        settingsByTopic = [:]
        defaultTopicSettings = nil
    }
}
