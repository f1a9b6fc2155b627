internal import ConnectAPI
internal import ConnectDatabase

/// The topic and the schemas of one version of a table, and the conversion of its tuples.
final class CapturedTable {
    /// The values of the key's fields and of the row's fields. `key` is empty if the table has no key.
    struct Row: Equatable {
        var key: [Value]
        var values: [Value]
    }

    let relation: Relation
    let topic: String
    private(set) var keySchema: Schema?
    private(set) var rowSchema = Schema.string
    private(set) var envelopeSchema = Schema.string
    /// True if the replica identity includes the key columns, so that the old row of a change contains the key.
    let identityContainsKey: Bool

    var name: TableName { relation.name }

    private var keyColumns: [CapturedColumn] = []
    private var valueColumns: [CapturedColumn] = []
    private let cellCount: Int
    private let settings: PostgresSettings
    private let warnings: TaskWarnings
    /// The tuple indexes of the columns whose unchanged TOAST values must be read from the table.
    private var reselectedIndexes: Set<Int> = []
    /// The columns for which an unrepresentable value has been logged.
    private var reportedColumns: Set<Int> = []

    /// Creates a table whose tuples have the columns of `relation`. `types` has the type of each column.
    init(
        _ relation: Relation, definition: TableDefinition, types: [PostgresType],
        mapper: TypeMapper, environment: (settings: PostgresSettings, warnings: TaskWarnings)
    ) throws {
        (settings, warnings) = environment
        self.relation = relation
        let name = relation.name
        cellCount = relation.columns.count
        topic = settings.topic(of: name)
        let key = try Self.keyColumnNames(of: relation, definition: definition, settings: settings)
        identityContainsKey = relation.columns.allSatisfy {
            $0.isInReplicaIdentity || !key.contains($0.name)
        }
        for (index, column) in relation.columns.enumerated() {
            let isIncluded = try settings.columns.accepts("\(name).\(column.name)")
            guard isIncluded || key.contains(column.name) else { continue }
            guard let mapping = mapper.map(types[index], modifier: column.typeModifier) else {
                warnings.set(
                    "columnOmitted", about: "\(name).\(column.name)",
                    "Events omit the column \(name).\(column.name), because its type \(types[index].name) has no "
                        + "schema. Set include.unknown.datatypes=true, or exclude the column.")
                continue
            }
            let known =
                definition[column.name] ?? TableDefinition.Column(column: column, isRequired: false)
            let captured = CapturedColumn(
                index: index, definition: known, type: types[index], mapping: mapping,
                marker: settings.placeholderBytes)
            if key.contains(column.name) { keyColumns.append(captured) }
            if isIncluded {
                valueColumns.append(
                    try applyColumnSettings(captured, type: types[index], column: column))
            }
        }
        keyColumns = key.compactMap { name in keyColumns.first { $0.name == name } }
        try buildSchemas()
        warnOfAmbiguousKey(key, definition: definition)
        warnOfIncompleteKey(key, definition: definition)
    }

    /// Returns the positions of the unchanged TOAST values that the event of an update needs.
    ///
    /// - Parameter changesKey: true if the update becomes a delete and a create event.
    func unchangedToastIndexes(in tuple: Tuple, changesKey: Bool) -> [Int] {
        guard changesKey || !reselectedIndexes.isEmpty, tuple.cells.count == cellCount else {
            return []
        }
        return valueColumns.map(\.index).filter {
            guard case .unchanged = tuple.cells[$0] else { return false }
            return changesKey || reselectedIndexes.contains($0)
        }
    }

    /// Converts a tuple whose cells refer to `bytes`. An old row contains only the replica identity columns.
    ///
    /// This method may make a column optional, so callers must read the table's schemas after the call.
    ///
    /// - Parameter keepsPlaceholders: If true, the placeholder for an unchanged value is neither hashed nor truncated,
    ///   so that a sink recognizes it.
    func row(
        _ tuple: Tuple, in bytes: [UInt8], isOld: Bool = false, keepsPlaceholders: Bool = false
    ) throws -> Row {
        guard tuple.cells.count == cellCount else { throw PgOutputReader.malformed }
        var row = Row(key: [], values: [])
        row.key.reserveCapacity(keyColumns.count)
        row.values.reserveCapacity(valueColumns.count)
        for column in keyColumns {
            row.key.append(try decodeValue(of: column, tuple.cells[column.index], bytes, isOld))
        }
        for column in valueColumns {
            let value = try decodeValue(of: column, tuple.cells[column.index], bytes, isOld)
            if keepsPlaceholders, case .unchanged = tuple.cells[column.index],
                column.redaction?.dependsOnValue == true
            {
                row.values.append(value)
            } else {
                row.values.append(try column.redaction?.apply(to: value) ?? value)
            }
        }
        return row
    }

    @inline(__always)
    private func decodeValue(
        of column: CapturedColumn, _ cell: Tuple.Cell, _ bytes: [UInt8], _ isOld: Bool
    ) throws -> Value {
        switch cell {
        case .text(let range):
            if let value = column.decoder.decode(bytes[range], schema: column.schema) {
                return value
            }
            try reportUnrepresentable(column, "A value is outside the range of the column's schema")
        case .unchanged:
            if let placeholder = column.placeholder { return placeholder }
            try reportUnrepresentable(
                column, "An unchanged TOAST value has no placeholder in the column's schema")
        case .null:
            if isOld { return column.fallback }
        }
        if !column.schema.isOptional { try makeColumnOptional(column.index) }
        return .null
    }

    private func warnOfAmbiguousKey(_ key: [String], definition: TableDefinition) {
        guard !key.isEmpty, key == definition.key,
            definition.isKeyDeferrable || definition.orderingKey.isEmpty
        else { return }
        warnings.set(
            "ambiguousKey", about: name.description,
            "Several rows of \(name) can have the same key, because its unique constraint "
                + (definition.isKeyDeferrable ? "is deferrable" : "allows NULL")
                + ". A consumer that applies events by key can lose such rows. Add a primary key that is not "
                + "deferrable, or name other columns in message.key.columns.")
    }

    private func warnOfIncompleteKey(_ key: [String], definition: TableDefinition) {
        let missing = definition.key.first { name in !relation.columns.contains { $0.name == name }
        }
        guard let missing, key.allSatisfy(definition.key.contains) else { return }
        let cause =
            definition[missing] == nil
            ? "PostgreSQL does not publish the generated column \(missing). Name other columns in "
                + "message.key.columns, and set REPLICA IDENTITY FULL."
            : "some of its changes lack the key column \(missing). Check whether the column was added or renamed "
                + "after these changes, and whether the publication contains the column."
        warnings.set(
            "incompleteKey", about: name.description,
            "The keys of \(name) may not be unique, because \(cause)")
    }

    private func reportUnrepresentable(_ column: CapturedColumn, _ cause: String) throws {
        let remedy =
            "Change the handling mode of the column's type, set REPLICA IDENTITY FULL, or exclude the column."
        switch settings[PostgresKeys.conversionFailures] {
        case .fail:
            throw ConnectError(.fatal, "\(cause) in \(name).\(column.name).", remedy: remedy)
        case .skip: return
        case .warn:
            guard reportedColumns.insert(column.index).inserted else { return }
            warnings.set(
                "valueReplacedByNull", about: "\(name).\(column.name)",
                "\(cause) in \(name).\(column.name), so the event contains null for that column. \(remedy)"
            )
        }
    }

    /// Makes a required column optional. A change can contain null if the change is older than the NOT NULL constraint.
    private func makeColumnOptional(_ index: Int) throws {
        for position in keyColumns.indices where keyColumns[position].index == index {
            keyColumns[position].schema = keyColumns[position].schema.optional()
        }
        for position in valueColumns.indices where valueColumns[position].index == index {
            valueColumns[position].schema = valueColumns[position].schema.optional()
        }
        try buildSchemas()
    }

    private func buildSchemas() throws {
        let prefix = [settings[PostgresKeys.topicPrefix], name.description].joined(separator: ".")
        func schemaName(_ suffix: String) -> String {
            settings[PostgresKeys.schemaNames].adjust("\(prefix).\(suffix)", allowsDots: true)
        }
        func structSchema(_ suffix: String, _ columns: [CapturedColumn]) throws -> Schema {
            var builder = SchemaBuilder(
                .struct, name: schemaName(suffix), isOptional: suffix == "Value")
            let adjustment = settings[PostgresKeys.fieldNames]
            for column in columns {
                builder.addField(adjustment.adjust(column.name, allowsDots: false), column.schema)
            }
            guard Set(builder.fields.map(\.name)).count == columns.count else {
                throw ConnectError(
                    .fatal, "Two columns of \(name) have the same field name.",
                    remedy: "Set field.name.adjustment.mode=avro_unicode, or exclude a column.")
            }
            return builder.build()
        }
        keySchema = keyColumns.isEmpty ? nil : try structSchema("Key", keyColumns)
        rowSchema = try structSchema("Value", valueColumns)
        envelopeSchema = EventSchemas.envelope(name: schemaName("Envelope"), row: rowSchema)
    }

    private func applyColumnSettings(
        _ captured: CapturedColumn, type: PostgresType, column: Relation.Column
    )
        throws -> CapturedColumn
    {
        var captured = captured
        let path = "\(name).\(column.name)"
        if let rule = try settings.redactions.first(where: { try $0.columns.matches(path) }) {
            var redaction = rule.redaction
            let modifier = column.typeModifier >= 0 ? column.typeModifier : type.modifier
            if case .hash(var hash) = redaction, modifier > 4 {
                hash.length = Int(modifier - 4)
                redaction = .hash(hash)
            }
            captured.apply(redaction)
            if captured.redaction == nil {
                warnings.set(
                    "columnNotRedacted", about: path,
                    "The column \(path) is not masked or truncated, because its type \(type.name) is not text. "
                        + "To hide the values, add the column to column.exclude.list.")
            }
        }
        if try settings[PostgresKeys.columnsWithType].matches(path)
            || settings[PostgresKeys.typesWithType].matches("\(name).\(type.name)")
        {
            captured.addSourceTypeParameters(type, modifier: column.typeModifier)
        }
        if try captured.placeholder == nil || captured.redaction?.dependsOnValue == true
            || settings.reselection?.columns.accepts("\(name):\(column.name)") == true
        {
            reselectedIndexes.insert(captured.index)
        }
        return captured
    }

    static func keyColumnNames(
        of relation: Relation, definition: TableDefinition, settings: PostgresSettings
    )
        throws -> [String]
    {
        let names = relation.columns.map(\.name)
        if let rule = try settings.keyColumns.first(where: {
            try $0.tables.matches(relation.name.description)
        }) {
            let configured = try names.filter(rule.columns.matches)
            if !configured.isEmpty { return configured }
        }
        // The Relation message has the key columns at the time of the change. Only the catalog has their order.
        let identity =
            relation.hasDefaultIdentity
            ? relation.columns.filter(\.isInReplicaIdentity).map(\.name) : []
        return identity.isEmpty || Set(identity) == Set(definition.key)
            ? definition.key.filter(names.contains) : identity
    }
}
