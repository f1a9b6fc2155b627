internal import ConnectAPI
internal import Patterns

/// Debezium's transform that routes the events of several tables, such as partitions or shards, to one topic.
final class LogicalTableRouter: Transformation {
    private struct TopicRewriteRule {
        let pattern: CapturingPattern
        let replacement: Replacement

        init(_ pattern: CapturingPattern, _ replacement: String) {
            self.pattern = pattern
            self.replacement = Replacement(replacement, for: pattern)
        }

        /// Returns nil if the pattern does not match the whole topic.
        func apply(to topic: String) throws(ConnectError) -> String? {
            do {
                guard try pattern.matches(topic) else { return nil }
                return try pattern.replacing(in: topic, with: replacement, all: false)
            } catch {
                throw ConnectError(
                    .data, "The routing pattern cannot be applied to the topic \(topic): \(error)")
            }
        }
    }

    /// The destination of one original topic, and the schemas that have been renamed for it.
    private final class TopicRoute {
        let topic: String
        /// The value of the field that distinguishes the keys of different tables.
        let origin: String
        var keys = SchemaCache<Schema>(capacity: 16)
        var envelopes = SchemaCache<Schema>(capacity: 16)

        init(topic: String, origin: String) {
            self.topic = topic
            self.origin = origin
        }
    }

    private static let routesMax = 10_000

    private static let topicPattern = ConfigKey.string(
        "topic.regex", "The regular expression that selects the topics to reroute."
    ).compilingPattern()
    private static let topicReplacement = ConfigKey.string(
        "topic.replacement", "The new topic name, which may refer to groups of topic.regex.")
    private static let extendsKeys = ConfigKey.boolean(
        "key.enforce.uniqueness", default: true,
        "Whether the router adds a field that identifies the original topic to each key."
    )
    private static let originPattern = ConfigKey.string(
        "key.field.regex",
        "The regular expression that derives the added key field's value from the original topic."
    ).compilingPattern().optional()
    private static let originReplacement = ConfigKey.string(
        "key.field.replacement", default: "",
        "The value of the added key field, which may refer to the groups of key.field.regex.")
    private static let schemaNames = ConfigKey<NameAdjustment>.choice(
        "schema.name.adjustment.mode", default: .unchanged,
        "How to make schema names valid for Avro.")

    /// The transform under its old and its current class name. The two differ only in the default of `key.field.name`.
    static let plugins = [
        makePlugin("ByLogicalTableRouter", field: "__dbz__physicalTableIdentifier"),
        makePlugin("ToLogicalTopicRouter", field: "__dbz__sourceIdentifier"),
    ]

    private let topicRule: TopicRewriteRule
    private let originRule: TopicRewriteRule?
    /// The name of the field that the router adds to each key, or nil if keys stay unchanged.
    private let originField: String?
    private let schemaNames: NameAdjustment
    private var routes: [String: TopicRoute?] = [:]

    private init(_ config: Config, field: String) throws(ConnectError) {
        let replacement = config[Self.originReplacement]
        let isDerived = config.properties[Self.originPattern.name]?.trimmedAsInJava.isEmpty == false
        guard !isDerived || !replacement.isEmpty else {
            throw ConnectError(.config, "The setting key.field.regex needs key.field.replacement.")
        }
        topicRule = TopicRewriteRule(config[Self.topicPattern], config[Self.topicReplacement])
        originRule = config[Self.originPattern].map { TopicRewriteRule($0, replacement) }
        originField = config[Self.extendsKeys] ? field : nil
        schemaNames = config[Self.schemaNames]
    }

    func apply(_ input: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard let route = try route(for: input.topic) else { return input }
        var record = input
        record.topic = route.topic
        if !record.key.value.isNull {
            guard let key = record.key.value.struct else {
                throw ConnectError(
                    .data, "The record's key is not a struct.",
                    remedy: "Apply the router before the transforms that change the key.")
            }
            let schema = try route.keys.entry(for: key.schema) { schema throws(ConnectError) in
                try keySchema(schema, topic: route.topic)
            }
            let added: [Value] = originField == nil ? [] : [.string(route.origin)]
            record.key = SchemaAndValue(Struct(schema, values: key.values + added))
        }
        guard let envelope = record.value.value.struct, envelope.schema.isChangeEvent else {
            return record
        }
        let schema = try route.envelopes.entry(for: envelope.schema) {
            schema throws(ConnectError) in
            envelopeSchema(schema, topic: route.topic)
        }
        let values = zip(schema.fields, envelope.values).map { field, value in
            guard Self.isRowField(field), let row = value.struct else { return value }
            return .struct(Struct(field.schema, values: row.values))
        }
        record.value = SchemaAndValue(Struct(schema, values: values))
        return record
    }

    private func route(for topic: String) throws(ConnectError) -> TopicRoute? {
        if let known = routes[topic] { return known }
        var route: TopicRoute?
        if let target = try topicRule.apply(to: topic), !target.isEmpty {
            route = TopicRoute(topic: target, origin: try originRule?.apply(to: topic) ?? topic)
        }
        if routes.count >= Self.routesMax { routes.removeAll() }
        routes[topic] = .some(route)
        return route
    }

    private func keySchema(_ schema: Schema, topic: String) throws(ConnectError) -> Schema {
        if let originField, schema.field(originField) != nil {
            throw ConnectError(
                .data, "The record's key already has the field '\(originField)'.",
                remedy: "Change key.field.name.")
        }
        return schema.modified { builder in
            builder.name = schemaName("Key", topic: topic)
            if let originField { builder.addField(originField, .string) }
        }
    }

    private func envelopeSchema(_ schema: Schema, topic: String) -> Schema {
        var builder = SchemaBuilder(.struct, metadataOf: schema)
        builder.name = schemaName("Envelope", topic: topic)
        builder.isOptional = schema.isOptional
        for field in schema.fields {
            builder.addField(
                field.name,
                Self.isRowField(field)
                    ? field.schema.modified { $0.name = schemaName("Value", topic: topic) }
                    : field.schema
            )
        }
        return builder.build()
    }

    private func schemaName(_ suffix: String, topic: String) -> String {
        schemaNames.adjust("\(topic).\(suffix)", allowsDots: true)
    }

    private static func isRowField(_ field: Field) -> Bool {
        field.schema.kind == .struct && (field.name == "before" || field.name == "after")
    }

    private static func makePlugin(_ className: String, field: String) -> Plugin {
        let fieldName = ConfigKey.string(
            "key.field.name", default: field, "The name of the field that is added to each key.")
        return Plugin(
            PluginDescriptor(
                className: "io.debezium.transforms." + className,
                summary: "Routes the change events of several tables to one topic.",
                config: [
                    topicPattern, topicReplacement, extendsKeys, fieldName, originPattern,
                    originReplacement,
                    schemaNames,
                ], usage: SettingUsage()),
            .transformation { config throws(ConnectError) in
                try LogicalTableRouter(config, field: config[fieldName])
            })
    }
}

extension ConfigKey<String> {
    func compilingPattern() -> ConfigKey<CapturingPattern> {
        map { text throws(InvalidValue) in
            do { return try CapturingPattern(text) } catch { throw InvalidValue("\(error)") }
        }
    }
}
