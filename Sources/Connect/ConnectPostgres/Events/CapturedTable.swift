internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The conversion of the tuples of one version of a table.
final class CapturedTable {
    let relation: Relation
    let events: EventTable
    /// True if the replica identity includes the key columns, so that the old row of a change contains the key.
    let identityContainsKey: Bool

    /// The columns that identify a row in a query for its unchanged TOAST values.
    let lookupColumns: [String]
    /// True if the key is a deferrable constraint, so that two rows can have the same key within a transaction.
    let hasDeferrableKey: Bool
    /// The last transaction that has inserted a row. It is recorded only if the key is deferrable.
    var lastInsertingTransaction: UInt32?

    /// True if the stream cannot describe the table's changes with `verification.mode=copy`, because it lacks the key,
    /// or lacks generated values that no query can find by the key.
    private(set) var needsCopies = false

    var name: TableName { relation.name }

    /// The column for each cell of a tuple, or nil if events omit the column.
    private var columns: [CapturedColumn?]
    private let warnings: TaskWarnings
    /// True unless `message.key.columns` has selected the key, which makes the user responsible for it.
    private let hasOwnKey: Bool
    /// The generated column of the key that the stream omits, or nil if there is none.
    private let omittedKeyColumn: String?
    /// The tuple indexes of the columns whose unchanged TOAST values must be read from the table.
    private var reselectedIndexes: Set<Int> = []

    /// Creates a table whose tuples have the columns of `relation`. `types` has the type of each column.
    init(
        _ relation: Relation, definition: TableDefinition, types: [PostgresType],
        mapper: TypeMapper, environment: (settings: PostgresSettings, warnings: TaskWarnings)
    ) throws {
        let (settings, name) = (environment.settings, relation.name)
        (self.relation, warnings) = (relation, environment.warnings)
        columns = relation.columns.map { _ in nil }
        let key = try Self.keyColumnNames(of: relation, definition: definition, settings: settings)
        identityContainsKey = relation.columns.allSatisfy {
            $0.isInReplicaIdentity || !key.contains($0.name)
        }
        let names = relation.columns.map(\.name)
        hasOwnKey = try settings.common.configuredKey(of: name, among: names) == nil
        hasDeferrableKey = hasOwnKey && definition.isKeyDeferrable
        omittedKeyColumn =
            hasOwnKey ? definition.key.first { definition[$0] == nil && !names.contains($0) } : nil
        lookupColumns =
            identityContainsKey && !key.isEmpty && key == definition.orderingKey
            ? key : relation.columns.filter(\.isInReplicaIdentity).map(\.name)
        var fields: [EventField] = []
        for (index, column) in relation.columns.enumerated()
        where try column.isIncluded(in: name, settings.common) || key.contains(column.name) {
            let known =
                definition[column.name] ?? TableDefinition.Column(column: column, isRequired: false)
            let type = types[index].name
            // Iceberg's keys cannot be floating-point numbers.
            if settings.copiesTables, ["float4", "float8"].contains(type), key.contains(column.name)
            {
                settings.common.widenedColumns.insert(column.name, ofType: type, in: name)
            }
            let mapping: TypeMapper.Mapping? =
                settings.common.widenedColumns.contains(column.name, ofType: type, in: name)
                ? (.string, .string)
                : mapper.map(
                    types[index], modifier: column.typeModifier,
                    isMultidimensional: known.isMultidimensional)
            guard let mapping else {
                warnings.set(
                    "columnOmitted", about: "\(name).\(column.name)",
                    "Events omit the column \(name).\(column.name), because its type \(types[index].name) has no "
                        + "schema. Remove include.unknown.datatypes, or exclude the column.")
                continue
            }
            let captured = CapturedColumn(
                definition: known, type: types[index], mapping: mapping,
                marker: settings.placeholderBytes)
            columns[index] = captured
            fields.append(
                EventField(
                    index: index, name: column.name, schema: captured.schema,
                    type: SourceType(types[index], modifier: column.typeModifier),
                    formerPaths: column.formerPaths))
        }
        events = try EventTable(
            name, fields: fields, key: key, sourceSchema: EventSchemas.source,
            environment: (settings.common, warnings))
        try selectReselectedColumns(settings)
        if settings.copiesTables { selectUnpublishedColumns(key: key, definition: definition) }
        warnOfAmbiguousKey(key, definition: definition)
        warnOfIncompleteKey(key, definition: definition)
    }

    private func selectReselectedColumns(_ settings: PostgresSettings) throws {
        for field in events.valueFields
        where try columns[field.index]?.placeholder == nil
            || field.redaction?.dependsOnValue ?? !settings.allowsPlaceholders
            || settings.reselection?.columns.accepts("\(name):\(field.name)") == true
        {
            reselectedIndexes.insert(field.index)
        }
    }

    private func selectUnpublishedColumns(key: [String], definition: TableDefinition) {
        let indexes = events.valueFields.map(\.index).filter {
            $0 >= columns.count - relation.unpublishedCount
        }
        reselectedIndexes.formUnion(indexes)
        let hasLookupKey = !key.isEmpty && key == definition.orderingKey
        needsCopies =
            !identityContainsKey
            || definition.key.contains { definition[$0]?.isUnpublished == true }
            || (!indexes.isEmpty && !hasLookupKey)
    }

    /// Appends the cells that a streamed tuple lacks. A new row's values are then read like unchanged TOAST values.
    func appendUnpublishedCells(to tuple: inout Tuple, isOld: Bool) {
        tuple.cells += repeatElement(isOld ? .null : .unchanged, count: relation.unpublishedCount)
    }

    /// Stops the table, because the key of its next event does not identify one row.
    func stopForWrongKey(because cause: @autoclosure () -> String) throws {
        guard hasOwnKey else { return }
        _ = try events.stopUnlessTolerated(
            because:
                "The key of an event of \(name) would not identify its row, because \(cause()).",
            remedy:
                "Use a primary key of ordinary columns that is not deferrable, with REPLICA IDENTITY "
                + "DEFAULT or FULL, or name other columns in message.key.columns.")
    }

    /// Creates a check that the conversion of this table's rows to change events preserves dates, times and decimals.
    /// The check queries the database for each such value as a number, for example for a date as days since 1970. It
    /// then compares that number with the value in the change event.
    func makeConversionCheck() -> ConversionCheck {
        ConversionCheck(events) {
            columns[$0.index]?.decoder.reference(ofColumn: SQLProduct.postgres.quoted($0.name))
        }
    }

    /// Returns the positions of the unchanged TOAST values that the event of an update needs.
    ///
    /// - Parameter changesKey: true if the update becomes a delete and a create event.
    func unchangedToastIndexes(in tuple: Tuple, changesKey: Bool) -> [Int] {
        guard changesKey || !reselectedIndexes.isEmpty, tuple.cells.count == columns.count else {
            return []
        }
        var indexes: [Int] = []
        for index in tuple.cells.indices {
            guard case .unchanged = tuple.cells[index],
                reselectedIndexes.contains(index)
                    || (changesKey && events.valueFields.contains { $0.index == index })
            else { continue }
            indexes.append(index)
        }
        return indexes
    }

    /// Returns the values of the `lookupColumns` that a tuple has.
    func lookupKey(of tuple: Tuple, in bytes: [UInt8]) -> [(column: String, value: String)] {
        zip(relation.columns, tuple.cells).filter { lookupColumns.contains($0.0.name) }
            .compactMap { column, cell in cell.text(in: bytes).map { (column.name, $0) } }
    }

    /// Converts a tuple whose cells refer to `bytes`. An old row contains only the replica identity columns.
    ///
    /// This method may make a column optional, so callers must read the table's schemas after the call.
    ///
    /// - Parameter keepsPlaceholders: If true, the placeholder for an unchanged value is neither hashed nor truncated,
    ///   so that a sink recognizes it.
    func row(
        _ tuple: Tuple, in bytes: [UInt8], isOld: Bool = false, keepsPlaceholders: Bool = false
    ) throws -> EventRow {
        guard tuple.cells.count == columns.count else { throw PgOutputReader.malformed }
        var row = EventRow(key: [], values: [])
        row.key.reserveCapacity(events.keyFields.count)
        row.values.reserveCapacity(events.valueFields.count)
        if let omittedKeyColumn {
            try stopForWrongKey(
                because: "PostgreSQL does not publish the generated column \(omittedKeyColumn)")
        }
        for column in events.keyFields {
            if case .null = tuple.cells[column.index] {
                try stopForWrongKey(
                    because: "the column \(column.name) is NULL or is not in the replica identity")
            }
            row.key.append(try decodeValue(of: column, tuple.cells[column.index], bytes, isOld))
        }
        for column in events.valueFields {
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
        of field: EventField, _ cell: Tuple.Cell, _ bytes: [UInt8], _ isOld: Bool
    ) throws -> Value {
        switch cell {
        case .text(let range):
            if let value = columns[field.index]?.decoder.decode(bytes[range], schema: field.schema)
            {
                return value
            }
            try events.widenIfPossible(field)
            try events.reportUnrepresentable(
                field, "A value is outside the range of the column's schema",
                remedy:
                    "Correct the value, change the handling mode of the column's type, or exclude the column."
            )
        case .unchanged:
            if let placeholder = columns[field.index]?.placeholder { return placeholder }
            try events.reportUnrepresentable(
                field, "An unchanged TOAST value has no placeholder in the column's schema",
                remedy: "Set REPLICA IDENTITY FULL, or exclude the column.")
        case .null:
            if isOld { return columns[field.index]?.fallback ?? .null }
        }
        // A change can contain null if the change is older than the NOT NULL constraint.
        if !field.schema.isOptional { try events.makeColumnOptional(field.index) }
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

    static func keyColumnNames(
        of relation: Relation, definition: TableDefinition, settings: PostgresSettings
    )
        throws -> [String]
    {
        let names = relation.columns.map(\.name)
        if let configured = try settings.common.configuredKey(of: relation.name, among: names) {
            return configured
        }
        // The Relation message has the key columns at the time of the change. Only the catalog has their order.
        let identity =
            relation.hasDefaultIdentity
            ? relation.columns.filter(\.isInReplicaIdentity).map(\.name) : []
        return identity.isEmpty || Set(identity) == Set(definition.key)
            ? definition.key.filter(names.contains) : identity
    }
}
