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
        let usesDefaults = overrides.isEmpty && topic != .remoteLogMetadataTopic
        if usesDefaults, let defaultTopicSettings { return defaultTopicSettings }
        var texts: [String: String] = [:]
        for (name, value) in overrides { texts[name] = value }
        var configuration = TopicConfiguration(overrides: texts, broker: context.brokerSettings)
        if topic == .remoteLogMetadataTopic { disableCleanup(ofRemoteLogMetadata: &configuration) }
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
        if usesDefaults {
            defaultTopicSettings = topicSettings
        } else {
            settingsByTopic[topic] = topicSettings
        }
        return topicSettings
    }

    /// Disables retention and compaction for `__remote_log_metadata`, regardless of the topic and broker configs. This
    /// topic holds the metadata of the remote segments. If retention or compaction removed a segment's metadata, that
    /// segment would be unreadable after the next restart.
    private func disableCleanup(ofRemoteLogMetadata configuration: inout TopicConfiguration) {
        guard
            configuration.retention != nil || configuration.retentionBytes != nil
                || configuration.isCompacted
        else { return }
        (configuration.retention, configuration.retentionBytes) = (nil, nil)
        configuration.isCompacted = false
        context.node.log.write(
            .warn, "remoteLogMetadataRetentionIgnored", peer: "metadata",
            [
                "topic": Identifier.remoteLogMetadataTopic,
                "cause":
                    "The topic has a retention limit or is compacted, which could make remote records "
                    + "unreadable. This broker ignores these configs, but a Kafka broker applies them.",
                "remedy": Remedy.keepRemoteLogMetadata,
            ])
    }

    /// Logs a warning that tiered storage is enabled for a topic, but is not configured on this broker.
    ///
    /// The broker keeps running (docs/design/storage.md), but cannot upload the topic's records. It therefore ignores
    /// the topic's local retention settings, which would delete records that were never uploaded.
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
