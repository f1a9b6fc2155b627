/// The source of a configuration value. The raw value is the `ConfigSource` code in DescribeConfigs.
public enum SettingSource: Int8, Sendable {
    case topic = 1
    /// The dynamic per-broker configuration.
    case dynamicBroker = 2
    /// The dynamic cluster-wide default.
    case dynamicDefault = 3
    /// The static configuration in `server.properties`.
    case staticBroker = 4
    /// The built-in default.
    case defaultConfig = 5
    case clientMetrics = 7
    case group = 8
}

/// A setting's effective value with its source and synonyms, as returned by DescribeConfigs (KIP-226, KIP-569).
public struct ResolvedSetting: Sendable {
    /// A value from one configuration source. The first synonym in a list is the effective one.
    public struct Synonym: Hashable, Sendable {
        public let name: String
        public let value: String
        public let source: SettingSource
    }

    public let setting: Setting
    /// The canonical value in the setting's own unit, or nil if it is unset (null in Kafka).
    public let value: String?
    public let source: SettingSource
    public let synonyms: [Synonym]
    /// Whether a request to alter this setting would be rejected.
    public let isReadOnly: Bool

    /// The value that may be displayed. It is nil for passwords.
    public var displayValue: String? { setting.isSensitive ? nil : value }

    /// Returns the effective settings of a client metrics subscription with `overrides`.
    public static func clientMetrics(_ overrides: [String: String]) -> [ResolvedSetting] {
        SettingTables.clientMetrics.map { setting in
            var synonyms: [Synonym] = []
            if let own = overrides[setting.name] {
                synonyms.append(Synonym(name: setting.name, value: own, source: .clientMetrics))
            }
            if let standard = setting.defaultText {
                synonyms.append(
                    Synonym(name: setting.name, value: standard, source: .defaultConfig))
            }
            return ResolvedSetting(
                setting: setting, value: synonyms.first?.value,
                source: synonyms.first?.source ?? .defaultConfig, synonyms: synonyms,
                isReadOnly: false)
        }
    }
}
