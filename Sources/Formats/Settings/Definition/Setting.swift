/// The definition of a setting: its type, default, valid values, update mode and documentation. Kafka's equivalent is
/// `ConfigDef.ConfigKey`.
///
/// The definitions in `Table/` use the factory methods below, one for each type.
public struct Setting: Sendable {
    /// The dynamic update mode of a broker setting.
    public enum UpdateMode: Sendable {
        /// Changing the setting requires a restart.
        case readOnly
        /// The setting can be updated dynamically, as a cluster-wide default or per broker.
        case clusterWide
        /// The setting can be updated dynamically, per broker only.
        case perBroker

        /// The name of the dynamic update mode in Kafka's documentation.
        public var name: String {
            switch self {
            case .readOnly: "read-only"
            case .clusterWide: "cluster-wide"
            case .perBroker: "per-broker"
            }
        }
    }

    public let name: String
    public let kind: SettingKind
    /// The canonical default value, or nil if there is none (null in Kafka).
    public let defaultText: String?
    public let rule: SettingValidator
    public let update: UpdateMode
    /// For a broker setting, the alternative names to fall back to, in order of precedence.
    public let synonyms: [String]
    /// For a topic or group setting, the broker setting that provides its default.
    public let brokerName: String?
    /// Whether startup fails if the setting is missing.
    public let isRequired: Bool
    /// Whether the setting is internal, like those that Kafka defines for its own tests. An internal setting is
    /// accepted but not described.
    public let isInternal: Bool
    public let documentation: String

    /// Returns a copy of this definition under a listener-prefixed name.
    func renamed(_ name: String) -> Setting {
        Setting(
            name: name, kind: kind, defaultText: nil, rule: rule, update: update, synonyms: [],
            brokerName: brokerName, isRequired: false, isInternal: isInternal,
            documentation: documentation)
    }

    /// Whether the value is a password and must never be displayed.
    public var isSensitive: Bool { kind == .password }

    /// A description of the valid values that can follow "must be", such as `of type int, at least 1`.
    public var allowed: String {
        guard let rule = rule.allowed else {
            return kind == .boolean ? "true or false" : "of type \(kind.name)"
        }
        return "of type \(kind.name), \(rule)"
    }

    /// Validates `text` as a value of this setting and returns its canonical form. Throws if it has the wrong type or
    /// fails the setting's validator.
    public func check(_ text: String) throws(ConfigError) -> String {
        guard let canonical = kind.canonical(text), rule.isSatisfied(by: canonical) else {
            throw ConfigError(
                name, value: isSensitive ? "[hidden]" : text, allowed: allowed)
        }
        return canonical
    }
}

extension Setting {
    private static func define(
        _ name: String, _ kind: SettingKind, _ defaultText: String?, _ rule: SettingValidator,
        _ traits: OptionalAttributes, _ documentation: String
    ) -> Setting {
        Setting(
            name: name, kind: kind, defaultText: defaultText.flatMap(kind.canonical), rule: rule,
            update: traits.update, synonyms: traits.synonyms, brokerName: traits.broker,
            isRequired: traits.isRequired, isInternal: traits.isInternal,
            documentation: documentation)
    }

    /// The optional attributes of a setting definition.
    private struct OptionalAttributes {
        var synonyms: [String] = []
        var update: UpdateMode = .readOnly
        var broker: String?
        var isInternal = false
        var isRequired = false
    }

    static func boolean(
        _ name: String, _ defaultValue: Bool?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .boolean, defaultValue.map { String($0) }, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func int(
        _ name: String, _ defaultValue: Int32?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .int, defaultValue.map { String($0) }, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func short(
        _ name: String, _ defaultValue: Int16?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .short, defaultValue.map { String($0) }, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func long(
        _ name: String, _ defaultValue: Int64?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .long, defaultValue.map { String($0) }, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func double(
        _ name: String, _ defaultValue: Double?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .double, defaultValue.map { String($0) }, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func string(
        _ name: String, _ defaultValue: String?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .string, defaultValue, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func list(
        _ name: String, _ defaultValue: String?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .list, defaultValue, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func className(
        _ name: String, _ defaultValue: String?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .className, defaultValue, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }

    static func password(
        _ name: String, _ defaultValue: String?, valid rule: SettingValidator = .any,
        synonyms: [String] = [],
        update: UpdateMode = .readOnly, broker: String? = nil, isInternal: Bool = false,
        isRequired: Bool = false, _ documentation: String
    ) -> Setting {
        define(
            name, .password, defaultValue, rule,
            OptionalAttributes(
                synonyms: synonyms, update: update, broker: broker, isInternal: isInternal,
                isRequired: isRequired),
            documentation)
    }
}
