internal import SchemaFormats
internal import TextFormats

/// A compatibility level, which determines which versions a new schema is checked against and in which direction.
public enum CompatibilityLevel: String, CaseIterable, Sendable {
    case none = "NONE"
    case backward = "BACKWARD"
    case forward = "FORWARD"
    case full = "FULL"
    case backwardTransitive = "BACKWARD_TRANSITIVE"
    case forwardTransitive = "FORWARD_TRANSITIVE"
    case fullTransitive = "FULL_TRANSITIVE"

    /// Whether the new schema must be able to read data that was written with the old schemas.
    var checksBackward: Bool {
        [.backward, .backwardTransitive, .full, .fullTransitive].contains(self)
    }
    /// Whether the old schemas must be able to read data that is written with the new schema.
    var checksForward: Bool {
        [.forward, .forwardTransitive, .full, .fullTransitive].contains(self)
    }
    /// Whether all versions are checked, instead of only the latest.
    var isTransitive: Bool {
        [.backwardTransitive, .forwardTransitive, .fullTransitive].contains(self)
    }
}

/// The mode of a subject or a context, which determines the changes that the registry accepts for it.
enum SubjectMode: String, Sendable {
    case readWrite = "READWRITE"
    case readOnly = "READONLY"
    /// A read-only mode for a context that also overrides the modes of the context's subjects.
    case readOnlyOverride = "READONLY_OVERRIDE"
    /// The client chooses IDs and versions, and compatibility is not checked.
    case `import` = "IMPORT"

    var isReadOnly: Bool { self == .readOnly || self == .readOnlyOverride }
}

/// The configuration of a subject or a context. A nil member is inherited from the enclosing scope.
struct SubjectConfig: Hashable, Sendable {
    /// The target subject to which requests for this subject are redirected. An alias is never inherited.
    var alias: String?
    var normalize: Bool?
    /// Whether the property `confluent:reserved` is enforced.
    var validateFields: Bool?
    var validateRules: Bool?
    var level: CompatibilityLevel?
    var policy: CompatibilityPolicy?
    /// The name of a metadata property. The compatibility check compares only versions that have the same value for
    /// this property.
    var group: String?
    var defaultMetadata: SchemaMetadata?
    var overrideMetadata: SchemaMetadata?
    var defaultRuleSet: RuleSet?
    var overrideRuleSet: RuleSet?

    /// Replaces the members that `json` contains. A null member removes the setting.
    ///
    /// - Parameter levelName: `compatibility` in a request, and `compatibilityLevel` in the log.
    mutating func update(from json: JSONValue, levelName: String) throws(RegistryError) {
        func readJSONMember<Value>(
            _ name: String, into value: inout Value?,
            _ parse: (JSONValue) throws(RegistryError) -> Value?
        ) throws(RegistryError) {
            guard let member = json[name] else { return }
            value = member == .null ? nil : try parse(member)
            guard value != nil || member == .null else {
                throw RegistryError(
                    .unprocessable, "The configuration setting '\(name)' has an invalid value.")
            }
        }
        func parseBoolean(_ value: JSONValue) -> Bool? { value.scalarText.flatMap { Bool($0) } }
        try readJSONMember("alias", into: &alias) { $0.string }
        try readJSONMember("normalize", into: &normalize, parseBoolean)
        try readJSONMember("validateFields", into: &validateFields, parseBoolean)
        try readJSONMember("validateRules", into: &validateRules, parseBoolean)
        try readJSONMember(levelName, into: &level, Self.parseLevel)
        try readJSONMember("compatibilityPolicy", into: &policy) {
            CompatibilityPolicy(rawValue: $0.string?.uppercased() ?? "")
        }
        try readJSONMember("compatibilityGroup", into: &group) { $0.string }
        try readJSONMember("defaultMetadata", into: &defaultMetadata, SchemaMetadata.init)
        try readJSONMember("overrideMetadata", into: &overrideMetadata, SchemaMetadata.init)
        try readJSONMember("defaultRuleSet", into: &defaultRuleSet, RuleSet.init)
        try readJSONMember("overrideRuleSet", into: &overrideRuleSet, RuleSet.init)
    }

    private static func parseLevel(_ json: JSONValue) throws(RegistryError) -> CompatibilityLevel {
        guard let level = CompatibilityLevel(rawValue: json.string?.uppercased() ?? "") else {
            throw RegistryError(
                .invalidCompatibilityLevel,
                "Invalid compatibility level. Valid values are none, backward, forward, full, "
                    + "backward_transitive, forward_transitive, and full_transitive")
        }
        return level
    }

    func json(levelName: String = "compatibilityLevel") -> JSONValue {
        JSONValue(fields: [
            "alias": alias.map(JSONValue.string), "normalize": normalize.map(JSONValue.bool),
            "validateFields": validateFields.map(JSONValue.bool),
            "validateRules": validateRules.map(JSONValue.bool),
            levelName: level.map { .string($0.rawValue) },
            "compatibilityPolicy": policy.map { .string($0.rawValue) },
            "compatibilityGroup": group.map(JSONValue.string),
            "defaultMetadata": defaultMetadata?.json, "overrideMetadata": overrideMetadata?.json,
            "defaultRuleSet": defaultRuleSet?.json, "overrideRuleSet": overrideRuleSet?.json,
        ])
    }

    /// Returns this configuration with its unset members taken from `outer`.
    func inheritingUnsetValues(_ outer: SubjectConfig) -> SubjectConfig {
        SubjectConfig(
            alias: alias, normalize: normalize ?? outer.normalize,
            validateFields: validateFields ?? outer.validateFields,
            validateRules: validateRules ?? outer.validateRules, level: level ?? outer.level,
            policy: policy ?? outer.policy, group: group ?? outer.group,
            defaultMetadata: defaultMetadata ?? outer.defaultMetadata,
            overrideMetadata: overrideMetadata ?? outer.overrideMetadata,
            defaultRuleSet: defaultRuleSet ?? outer.defaultRuleSet,
            overrideRuleSet: overrideRuleSet ?? outer.overrideRuleSet)
    }
}
