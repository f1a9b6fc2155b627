/// One entry of a DescribeConfigs response, computed by the rules of Kafka's `ConfigHelper` (KIP-226, KIP-569).
///
/// It differs from `ResolvedSetting`, which the broker uses internally. As in Kafka, the synonym list starts at the
/// first value of the corresponding broker setting. For example, `retention.ms` lists no synonyms if
/// `log.retention.hours` is set but `log.retention.ms` is not.
public struct DescribedConfigEntry: Sendable {
    public let name: String
    /// The definition of the setting, or nil for an unknown key.
    public let setting: Setting?
    /// The setting's value, not yet redacted if it is sensitive. Nil if the setting is unset.
    public let value: String?
    /// The sources of the value, in order of precedence.
    public let synonyms: [ResolvedSetting.Synonym]
    /// True if the setting is unknown or cannot be updated dynamically.
    public let isReadOnly: Bool

    /// The config source that the DescribeConfigs response reports.
    public var source: SettingSource { synonyms.first?.source ?? .defaultConfig }

    /// True if the response must not contain the value. An unknown key may hold a password.
    public var isSensitive: Bool { setting?.isSensitive ?? true }

    /// Returns the DescribeConfigs entries of a client metrics subscription with `overrides`.
    public static func clientMetrics(_ overrides: [String: String]) -> [DescribedConfigEntry] {
        ResolvedSetting.clientMetrics(overrides).map {
            DescribedConfigEntry($0, brokerSynonyms: [])
        }
    }

    /// Creates the entry for a topic, group or client metrics setting. Its synonyms are the resource's own override, if
    /// any, followed by `brokerSynonyms`. As in Kafka, the value has its canonical form, such as `0.0` for `0`.
    fileprivate init(_ resolved: ResolvedSetting, brokerSynonyms: [ResolvedSetting.Synonym]) {
        let value = resolved.value.map { resolved.setting.kind.canonical($0) ?? $0 }
        let own = resolved.synonyms.filter { [.topic, .group, .clientMetrics].contains($0.source) }
            .map {
                ResolvedSetting.Synonym(name: $0.name, value: value ?? $0.value, source: $0.source)
            }
        self.init(
            resolved.setting.name, resolved.setting, value: value,
            synonyms: own + brokerSynonyms, isReadOnly: false)
    }

    fileprivate init(
        _ name: String, _ setting: Setting?, value: String?, synonyms: [ResolvedSetting.Synonym],
        isReadOnly: Bool
    ) {
        self.name = name
        self.setting = setting
        self.value = value
        self.synonyms = synonyms
        self.isReadOnly = isReadOnly
    }
}

extension BrokerSettings {
    /// The DescribeConfigs entries of this broker: every known setting, then the listener-prefixed and unknown keys
    /// that are set.
    public var brokerEntries: [DescribedConfigEntry] {
        let others = Set([dynamicPerBroker, dynamicDefault, fromFile].joined().map(\.key))
            .filter { SettingTables.broker($0) == nil }
        return (SettingTables.broker.map(\.name) + others.sorted()).map { name in
            let synonyms = describedSynonyms(of: name)
            return brokerEntry(name, value: synonyms.first?.value, synonyms: synonyms)
        }
    }

    /// The DescribeConfigs entries of the cluster-wide default: only the keys that were set dynamically.
    public var clusterDefaultEntries: [DescribedConfigEntry] {
        dynamicDefault.sorted { $0.key < $1.key }.map { name, value in
            let synonyms = describedSynonyms(of: name).filter { $0.source == .dynamicDefault }
            return brokerEntry(
                name, value: unresolved.clusterDefault[name] ?? value, synonyms: synonyms)
        }
    }

    /// Returns the DescribeConfigs entry of one topic setting. The entry depends only on the setting's own override.
    public func topicEntry(of setting: Setting, _ overrides: [String: String])
        -> DescribedConfigEntry?
    {
        TopicConfiguration.resolve(setting.name, overrides: overrides, broker: self).map {
            // A default that the controller has stored for the topic replaces the broker's values.
            let isStoredDefault = overrides[setting.name] != nil && $0.source == .defaultConfig
            let inherited = setting.brokerName.map(describedSynonyms) ?? []
            return DescribedConfigEntry(
                $0, brokerSynonyms: isStoredDefault ? Array($0.synonyms.prefix(1)) : inherited)
        }
    }

    /// Returns the DescribeConfigs entries of a group with `overrides`.
    public func groupEntries(_ overrides: [String: String]) -> [DescribedConfigEntry] {
        SettingTables.group.compactMap { setting in
            GroupOverrides.resolve(setting.name, overrides: overrides, broker: self).map {
                DescribedConfigEntry($0, brokerSynonyms: $0.synonyms.filter { $0.source != .group })
            }
        }
    }

    private func brokerEntry(
        _ name: String, value: String?, synonyms: [ResolvedSetting.Synonym]
    ) -> DescribedConfigEntry {
        DescribedConfigEntry(
            name, SettingTables.broker(withListenerPrefix: name), value: value, synonyms: synonyms,
            isReadOnly: (SettingTables.broker(name)?.update ?? .readOnly) == .readOnly)
    }

    /// The names that Kafka treats as synonyms of each other, in order of precedence.
    private static let synonymGroups = [
        ["log.roll.ms", "log.roll.hours"], ["log.roll.jitter.ms", "log.roll.jitter.hours"],
        ["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
        ["log.flush.interval.ms", "log.flush.scheduler.interval.ms"],
    ]

    /// Returns the DescribeConfigs synonym list for the setting `name`, ordered by config source and then by name. The
    /// list starts at the first value that is set under `name` itself.
    private func describedSynonyms(of name: String) -> [ResolvedSetting.Synonym] {
        var names = Self.synonymGroups.first { $0.contains(name) } ?? [name]
        if let base = SettingTables.broker(withListenerPrefix: name), base.name != name {
            names.append(base.name)
        }
        // Kafka derives `broker.id` from `node.id` when it reads the file.
        let derivedID = name == "broker.id" ? fromFile["node.id"] : nil
        let layers: [(SettingSource, (String) -> String?)] = [
            (.dynamicBroker, { unresolved.perBroker[$0] ?? dynamicPerBroker[$0] }),
            (.dynamicDefault, { unresolved.clusterDefault[$0] ?? dynamicDefault[$0] }),
            (.staticBroker, { derivedID ?? fromFile[$0] }),
            (.defaultConfig, { SettingTables.broker($0)?.defaultText }),
        ]
        var synonyms: [ResolvedSetting.Synonym] = []
        for (source, value) in layers {
            for synonym in names {
                guard let value = value(synonym) else { continue }
                synonyms.append(.init(name: synonym, value: value, source: source))
            }
        }
        return Array(synonyms.drop { $0.name != name })
    }
}
