internal import ConnectAPI

extension PluginDescriptor {
    /// Creates the descriptor of a transform whose class is in the package `io.confluent.connect.transforms`.
    init(
        confluentTransform name: String, _ summary: String, _ config: ConfigDefinition,
        usage: SettingUsage = SettingUsage()
    ) {
        self.init(
            className: "io.confluent.connect.transforms.\(name)", summary: summary, config: config,
            usage: usage)
    }
}

/// The transform that keeps or drops the records whose key or value satisfies a JSON path.
final class ConditionFilter: Transformation {
    private enum Action: String, CaseIterable { case include, exclude }
    private enum MissingFieldAction: String, CaseIterable { case fail, include, exclude }

    private static let condition = ConfigKey.string(
        "filter.condition",
        "The JSON path that a matching record satisfies, such as $[?(@.status == 'paid')]."
    ).map { text throws(InvalidValue) in try JSONPathParser.parse(text) }
    private static let action = ConfigKey<Action>.choice(
        "filter.type", "Whether the transform keeps or drops the matching records.")
    private static let missingFieldAction = ConfigKey<MissingFieldAction>.choice(
        "missing.or.null.behavior", default: .fail,
        "What happens to a record that is null or lacks a field of the condition.")
    static let plugins = [true, false].map { isKey in
        Plugin(
            PluginDescriptor(
                confluentTransform: isKey ? "Filter$Key" : "Filter$Value",
                "Keeps or drops the records that satisfy a condition.",
                [condition, action, missingFieldAction]),
            .transformation { ConditionFilter($0, isKey: isKey) })
    }

    private let path: JSONPath
    private let keepsMatches: Bool
    private let onMissingField: MissingFieldAction
    private let isKey: Bool

    private init(_ config: Config, isKey: Bool) {
        (path, keepsMatches) = (config[Self.condition], config[Self.action] == .include)
        (onMissingField, self.isKey) = (config[Self.missingFieldAction], isKey)
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        let value = (isKey ? record.key : record.value).value
        if !value.isNull, let selected = try path.select(from: value), selected != [.null] {
            return selected.isEmpty == keepsMatches ? nil : record
        }
        switch onMissingField {
        case .include: return record
        case .exclude: return nil
        case .fail:
            throw ConnectError(
                .data,
                "The record's \(isKey ? "key" : "value") is null or lacks a field of filter.condition.",
                remedy: "Set missing.or.null.behavior to include or exclude.")
        }
    }
}

/// The transform that drops or rejects tombstones.
final class TombstoneHandler: Transformation {
    private enum Behavior: String, CaseIterable { case ignore, warn, fail }

    private static let behavior = ConfigKey<Behavior>.choice(
        "behavior", default: .warn,
        "Whether a tombstone is dropped (ignore and warn) or is an error (fail).")
    static let plugin = Plugin(
        PluginDescriptor(
            confluentTransform: "TombstoneHandler", "Drops or rejects tombstones.", [behavior],
            usage: SettingUsage(rules: [
                .requires(
                    behavior.name,
                    if: "the value is ignore or fail, because transforms write no log"
                ) {
                    $0[behavior] != .warn
                }
            ])),
        .transformation { TombstoneHandler(fails: $0[behavior] == .fail) })

    private let fails: Bool

    private init(fails: Bool) { self.fails = fails }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard record.value.value.isNull else { return record }
        guard fails else { return nil }
        throw ConnectError(
            .data, "The record is a tombstone.",
            remedy: "To drop tombstones, set the transform's behavior to ignore.")
    }
}

/// The transform that replaces the key or the value with null.
struct Drop: KeyOrValueTransformation {
    private enum SchemaBehavior: String, CaseIterable {
        case nullify, retain, validate
        case forceOptional = "force_optional"
    }

    private static let schemaBehavior = ConfigKey<SchemaBehavior>.choice(
        "schema.behavior", default: .nullify,
        "Whether the schema is removed, is kept, must already be optional, or is made optional.")
    static let descriptor = PluginDescriptor(
        confluentTransform: "Drop", "Replaces the key or the value with null.", [schemaBehavior])

    private let behavior: SchemaBehavior

    init(_ config: Config) { behavior = config[Self.schemaBehavior] }

    func apply(to data: SchemaAndValue, in record: inout ConnectRecord) throws(ConnectError)
        -> SchemaAndValue
    {
        switch behavior {
        case .nullify: return .null
        case .forceOptional: return SchemaAndValue(data.schema?.optional(), .null)
        case .validate where data.schema?.isOptional == false:
            throw ConnectError(
                .data, "Drop cannot write null, because the schema is not optional.",
                remedy: "Set schema.behavior to nullify or force_optional.")
        case .retain, .validate: return SchemaAndValue(data.schema, .null)
        }
    }
}
