internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The part of `kafka-configs` that handles quotas of users, clients and IP addresses (KIP-546). `ScramConfigs` handles
/// the SCRAM credentials of users.
enum QuotaConfigs {
    struct EntityType: Sendable {
        let kind: QuotaEntityComponent.Kind
        /// The singular name of the entity type, for messages.
        let singular: String
        /// The plural name of the entity type, as `--entity-type` accepts it.
        let plural: String
        /// The name of the entity type in `--describe` output.
        let shown: String
    }

    static let rows = [
        EntityType(kind: .user, singular: "user", plural: "users", shown: "user-principal"),
        EntityType(kind: .clientID, singular: "client", plural: "clients", shown: "client-id"),
        EntityType(kind: .address, singular: "ip", plural: "ips", shown: "ip"),
    ]

    static let shortFlags = rows.flatMap { row in
        [
            Flag(
                row.singular, .value("name"),
                "Short for --entity-type \(row.plural) --entity-name."),
            Flag(
                "\(row.singular)-defaults",
                "Short for --entity-type \(row.plural) --entity-default."),
        ]
    }

    /// The entity types and names from the command line. A nil name selects all entities of the type, and an empty name
    /// selects the default entity.
    typealias EntitySelection = [(row: EntityType, name: String?)]

    /// Parses the quota entity. Returns nil if the flags select a type other than users, clients and IP addresses.
    static func parseEntity(_ arguments: Arguments) throws(ToolFailure) -> EntitySelection? {
        var types = arguments.values("entity-type")
        var names: [String] = []
        var given = arguments.values("entity-name")[...]
        for flag in arguments.order {
            if flag == "entity-name", let name = given.popFirst() { names.append(name) }
            if flag == "entity-default" { names.append("") }
        }
        for row in rows {
            if let name = arguments.value(row.singular) {
                types.append(row.plural)
                names.append(name)
            }
            if arguments.has("\(row.singular)-defaults") {
                types.append(row.plural)
                names.append("")
            }
        }
        let found = types.compactMap { type in rows.first { $0.plural == type } }
        guard !found.isEmpty else { return nil }
        guard Set(types).count == types.count else {
            throw .usage("Duplicate entity type(s) specified: \(types.joined(separator: ","))")
        }
        guard found.count == types.count, types.count == 1 || !types.contains("ips"),
            !ConfigEntity.usesShorthandFlag(arguments)
        else {
            throw .usage("Only users and clients may be specified together")
        }
        guard names.count <= found.count else {
            throw .usage("There are more entity names than entity types")
        }
        return found.enumerated().map { ($1, $0 < names.count ? names[$0] : nil) }
    }

    static func describe(_ selection: EntitySelection, _ admin: Admin) async throws(ToolFailure)
        -> [(
            entity: [QuotaEntityComponent], limits: [(String, Double)]
        )]
    {
        let filter = selection.map { row, name in
            (
                kind: row.kind,
                match: name.map { .exactly($0.isEmpty ? nil : Identifier($0)) } ?? QuotaMatch.any
            )
        }
        return try await requireSuccess(await admin.describeQuotas(filter, isStrict: true))
    }

    /// The quotas of one entity as `--json` prints them. A null name stands for the default entity.
    static func json(_ entity: [QuotaEntityComponent], _ limits: [(String, Double)])
        -> JSONValue
    {
        var parts: [JSONValue] = []
        for row in rows {
            guard let part = entity.first(where: { $0.kind == row.kind }) else { continue }
            parts.append(["entityType": row.plural, "entityName": part.name])
        }
        let configs = limits.map { limit -> JSONValue in ["name": limit.0, "value": limit.1] }
        return ["entity": parts, "configs": configs]
    }

    static func line(
        _ entity: [QuotaEntityComponent], _ limits: [(String, Double)]
    ) -> String {
        let parts = rows.compactMap { row in
            entity.first { $0.kind == row.kind }.map { part in
                part.name.map { "\(row.shown) '\($0)'" } ?? "the default \(row.shown)"
            }
        }
        let values = limits.map { "\($0)=\(TextFormatting.javaDoubleString($1))" }
        return "Quota configs for \(parts.joined(separator: ", ")) are "
            + values.joined(separator: ", ")
    }

    static func alter(
        _ selection: EntitySelection, _ changes: [ConfigChange], _ admin: Admin
    ) async throws(ToolFailure) -> String {
        guard let first = selection.first, let name = first.name,
            selection.allSatisfy({ $0.name != nil })
        else {
            throw .usage(
                "An entity name or default entity must be specified with --alter of "
                    + selection.map(\.row.plural).joined(separator: " and "))
        }
        let entity = selection.map { row, name in
            QuotaEntityComponent(row.kind, name == "" ? nil : name.map(Identifier.init))
        }
        let limits = try limits(changes)
        try await requireSuccess(await admin.alterQuotas(of: entity, limits))
        return name.isEmpty
            ? "Completed updating default config for \(first.row.plural) in the cluster."
            : "Completed updating config for \(first.row.singular) \(name)."
    }

    static func limits(_ changes: [ConfigChange]) throws(ToolFailure) -> [(String, Double?)] {
        try changes.map { change throws(ToolFailure) in
            switch change {
            case .delete(let key): return (key, nil)
            case .set(let key, let text), .append(let key, let text), .subtract(let key, let text):
                guard let value = Double(text) else {
                    // The message omits the value, because it may be a password under a misspelled key.
                    throw .failed("The quota \(key) must be a number")
                }
                return (key, value)
            }
        }
    }
}
