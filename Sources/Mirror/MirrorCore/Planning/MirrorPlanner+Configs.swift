internal import Configuration
package import InternalRecords
internal import Metadata
package import Model

/// The decisions about which topic configs the mirror copies from the source cluster (docs/design/mirror.md).
extension MirrorPlanner {
    /// The configs that determine which records compaction may remove.
    package static let compactionConfigs = [
        "cleanup.policy", "delete.retention.ms", "min.compaction.lag.ms",
    ]

    /// Returns the changes that copy the source topic's configs to `topic` in this cluster, and the names of the
    /// configs that Martlet rejects.
    ///
    /// If the source topic inherits a config from its broker and this cluster has a different default, the changes set
    /// that config explicitly on `topic`.
    package func configChanges(of topic: Identifier, to source: SourceTopicConfigs)
        -> (changes: [ClusterMirrorChange.TopicConfig], rejected: [String])
    {
        let present = image.dictionary(of: ConfigResource(.topic, topic))
        var (changes, rejected): ([ClusterMirrorChange.TopicConfig], [String]) = ([], [])
        let ignored = source.isFenced ? SwitchFence.configNames : []
        for (name, value) in source.values.sorted(by: { $0.key < $1.key })
        where !ignored.contains(name) && settings.copies(config: name) {
            do throws(ConfigError) {
                let isNeeded = source.neededNames.contains(name) || differsFromDefault(name, value)
                let wanted = try isNeeded ? TopicConfiguration.check(name, value) : nil
                if wanted != present[name] { changes.append(.init(name: name, value: wanted)) }
            } catch {
                rejected.append(name)
            }
        }
        return (changes, rejected)
    }

    private func differsFromDefault(_ name: String, _ value: String) -> Bool {
        guard let inherited = TopicConfiguration.resolve(name, overrides: [:], broker: broker)
        else { return false }
        return inherited.setting.kind.canonical(value) != inherited.value
    }

    /// Returns the compacted topics that the metadata change `cut` affects.
    ///
    /// The destination cluster compacts the logs up to their cut, so `cut` exposes more records to compaction. But a
    /// user may have disabled compaction on the source topic before writing these records. The caller must therefore
    /// read the returned topics' `compactionConfigs` from the source cluster. That read must happen after the readings
    /// from which `cut` was computed.
    package func compactedTopics(in cut: ClusterMirrorChange) -> [Identifier] {
        cut.topics.map(\.name).filter { name in
            let overrides = image.dictionary(of: ConfigResource(.topic, name))
            let policy = TopicConfiguration.resolve(
                "cleanup.policy", overrides: overrides, broker: broker)
            return SettingKind.entries(policy?.value ?? "").contains("compact")
        }
    }

    /// Adds the source cluster's topic configs to the metadata change `cut`, and returns the combined change.
    ///
    /// This cluster compacts a mirrored log up to its cut, so the configs must be updated together with the cut. For
    /// example, a user disables compaction on the source topic and then writes new records. If the cut moved past these
    /// records while the old config still applied, this cluster could wrongly compact them.
    package func cut(
        _ cut: ClusterMirrorChange, applying configs: [Identifier: SourceTopicConfigs]
    ) -> ClusterMirrorChange {
        var result = cut
        for (index, topic) in cut.topics.enumerated() {
            guard let source = configs[topic.name] else { continue }
            result.topics[index].configs = configChanges(of: topic.name, to: source).changes
        }
        return result
    }
}
