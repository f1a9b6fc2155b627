internal import ClientRuntime
internal import Model
internal import ToolKit

/// The entity that `kafka-configs` describes or alters: an entity type and an optional name.
package struct ConfigEntity: Sendable {
    let kind: ConfigResource.Kind
    /// The entity name. Nil if no name was given, and empty for the cluster-wide default entity.
    let name: String?
    /// The singular name of the entity type, for messages.
    let singular: String
    /// The plural name of the entity type, as `--entity-type` accepts it.
    let plural: String

    private struct EntityType {
        let kind: ConfigResource.Kind
        let singular: String
        let plural: String
        /// The shorthand flag that specifies both type and name, such as `--topic`.
        let short: String
        /// The shorthand flag for the default entity, such as `--broker-defaults`.
        let shortDefault: String?
    }

    private static let entityTypes = [
        EntityType(
            kind: .topic, singular: "topic", plural: "topics", short: "topic", shortDefault: nil),
        EntityType(
            kind: .broker, singular: "broker", plural: "brokers", short: "broker",
            shortDefault: "broker-defaults"),
        EntityType(
            kind: .brokerLogger, singular: "broker-logger", plural: "broker-loggers",
            short: "broker-logger", shortDefault: nil),
        EntityType(
            kind: .clientMetrics, singular: "client-metric", plural: "client-metrics",
            short: "client-metrics", shortDefault: nil),
        EntityType(
            kind: .group, singular: "group", plural: "groups", short: "group", shortDefault: nil),
    ]

    static let shortFlags: [Flag] =
        entityTypes.flatMap { row in
            [
                Flag(
                    row.short, .value("name"),
                    "Short for --entity-type \(row.plural) --entity-name.")
            ]
                + (row.shortDefault.map {
                    [Flag($0, "Short for --entity-type \(row.plural) --entity-default.")]
                } ?? [])
        }
        + QuotaConfigs.shortFlags

    /// Returns true if the arguments select an entity with a shorthand flag.
    static func usesShorthandFlag(_ arguments: Arguments) -> Bool {
        entityTypes.contains { row in
            arguments.has(row.short) || row.shortDefault.map(arguments.has) ?? false
        }
    }

    init(_ arguments: Arguments) throws(ToolFailure) {
        let types = arguments.values("entity-type")
        let short = Self.entityTypes.filter { row in
            arguments.has(row.short) || row.shortDefault.map(arguments.has) ?? false
        }
        guard types.count + short.count > 0 else {
            throw .usage(
                "At least one entity type must be specified: --entity-type or a short form")
        }
        guard types.count + short.count == 1 else {
            throw .usage("Only one entity type may be specified")
        }
        if let row = short.first {
            self.init(row, name: arguments.value(row.short) ?? "")
            try requireBrokerID()
            return
        }
        let type = types[0]
        guard let row = Self.entityTypes.first(where: { $0.plural == type }) else {
            let known = (Self.entityTypes.map(\.plural) + QuotaConfigs.rows.map(\.plural))
                .joined(separator: ", ")
            throw .usage("Invalid entity type \(type), the entity type must be one of \(known)")
        }
        if arguments.has("entity-default") {
            try arguments.checkMutuallyExclusive("entity-default", "entity-name")
            self.init(row, name: "")
        } else {
            self.init(row, name: arguments.value("entity-name"))
        }
        try requireBrokerID()
    }

    private func requireBrokerID() throws(ToolFailure) {
        guard kind == .broker || kind == .brokerLogger, let name, !name.isEmpty, Int32(name) == nil
        else { return }
        throw .usage(
            "The entity name for \(plural) must be a valid integer broker id, found: \(name)")
    }

    private init(_ row: EntityType, name: String?) {
        kind = row.kind
        self.name = name
        singular = row.singular
        plural = row.plural
    }
}
