package import ConnectAPI
package import ConnectorKit
package import IcebergFormat
package import Parquet

/// The settings of the conversion of records for one table.
package struct RowOptions {
    /// The names of the top-level columns that identify a row.
    package var idColumns: [String] = []
    package var evolvesSchema = false
    /// If true, every new column is optional, except for the identifier fields.
    package var forcesOptional = false
    package var isCaseInsensitive = false
    /// True if an infinite date or timestamp is stored as a distant one. Otherwise its record is bad.
    package var replacesInfinity = false
    /// True if the table's types and key were derived from earlier records, and not chosen by a user.
    package var isCreatedBySink = false
    /// True if the caller performs `Conversion.rewrite`, so that the data can determine the type of a decimal column.
    package var canRewrite = false
    /// The names of the columns of numbers that must remain text in a new table.
    package var textColumns: Set<String> = []
    /// The value that marks an unchanged column in a change event, or nil to store all values as they are.
    package var placeholder: ToastPlaceholder? = ToastPlaceholder(ToastPlaceholder.defaultText)

    package init() {}
}

/// The result of converting one change for one schema of a table.
package enum Conversion: Hashable, Sendable {
    package struct Upsert: Hashable, Sendable {
        package let key: RowKeyValues
        package let row: [ParquetValue]
        /// The positions of the columns that keep the replaced row's value. These columns are null in `row`.
        package let unchangedColumns: [Int]
        /// The row's previous key if the update has changed the key. The caller must delete the row with that key.
        package let previousKey: RowKeyValues?
    }

    case append(row: [ParquetValue])
    case upsert(Upsert)
    case delete(RowKeyValues)
    /// In a table without a key, deletes one copy of `old`, and adds one copy of `new`.
    case replace(old: [ParquetValue]?, new: [ParquetValue]?)
    case truncate
    /// The table needs this schema first. The change is known to fit it. The schema still has the old schema's ID.
    case evolve(IcebergSchema, lastColumnID: Int)
    /// The top-level decimal column at this position needs a type that also holds the range.
    case rewrite(column: Int, DecimalRange)
}

/// The converter of changes to rows of one table schema. Create a new converter when the table's schema changes.
package final class RowConverter {
    private struct SchemaPair: Hashable {
        let row: Schema
        let key: Schema?
    }

    private static let coveredSchemasMax = 1_000

    /// The dotted names of the fields of the latest change that have a value but no column.
    package private(set) var ignoredFields: [String] = []
    /// The top-level columns in which the sink stores the latest change's decimals, or arrays of decimals, as text.
    package private(set) var textNumberColumns: [String] = []
    /// True once a record's primitive key has differed from its row's key column. Set it in each new converter of the
    /// table, because a tombstone would otherwise delete an unrelated row.
    package var hasUnrelatedKeys: Bool {
        get { keys.hasUnrelatedKeys }
        set { keys.hasUnrelatedKeys = newValue }
    }

    private let schema: IcebergSchema
    private let lastColumnID: Int
    private let nameMapping: String?
    private let options: RowOptions
    private let root: Column
    private var keys: KeyReader
    /// The record schemas that are known to need no evolution.
    private var coveredSchemas: Set<SchemaPair> = []
    /// The latest schemas that have passed the checks of `convert` and of `migration`.
    private var checked: (types: Schema?, evolution: SchemaPair?, migration: SchemaPair?)

    /// - Parameter nameMapping: The value of the table property `schema.name-mapping.default`.
    /// - Throws: An error of the kind `fatal` if the name mapping or a column's default value is unusable.
    package init(
        schema: IcebergSchema, lastColumnID: Int, nameMapping: String? = nil, options: RowOptions
    ) throws(ConnectError) {
        self.schema = schema
        self.lastColumnID = lastColumnID
        self.nameMapping = nameMapping
        self.options = options
        let mapping: NameMapping
        do { mapping = try NameMapping(parsing: nameMapping) } catch {
            throw ConnectError(.fatal, error.description, remedy: "Correct or remove the property.")
        }
        root = try Column(
            IcebergField(id: 0, name: "", type: .struct(schema.fields)),
            mapping: mapping, options: options)
        keys = KeyReader(root: root, schema: schema, idColumns: options.idColumns)
    }

    /// Returns the schema of a new table that fits `change`, or nil if the change defines no columns.
    ///
    /// - Throws: An error of the kind `data` if the record is bad.
    package static func newTableSchema(for change: RecordChange, options: RowOptions)
        throws(ConnectError) -> IcebergSchema?
    {
        guard change.definesColumns else { return nil }
        let empty = try RowConverter(
            schema: IcebergSchema(fields: []), lastColumnID: 0, options: options)
        let keyNames =
            change.action != .append && !empty.keys.isKeyless(change)
            ? try empty.keys.columnNames(for: change.key.value) : options.idColumns
        var evolution = SchemaEvolution(of: empty.schema, lastColumnID: 0, options: options)
        var schema = try evolution.newSchema(for: empty.rowSchema(of: change), keyNames: keyNames)
        try empty.chooseDecimalTypes(in: &schema, for: change)
        try empty.check(change, fits: schema)
        return schema
    }

    /// Returns a sentence about a migration of the source that a change event reveals, or nil.
    ///
    /// - Parameter hasRows: False if the table has no earlier upserts, or if an operator has accepted its rows since.
    package func migration(before change: RecordChange, hasRows: Bool) -> String? {
        guard let row = change.row.value.struct?.schema else { return nil }
        let pair = SchemaPair(row: row, key: change.key.schema)
        guard pair != checked.migration else { return nil }
        let check = MigrationCheck(root: root, schema: schema, options: options)
        let found =
            check.retypedColumn(in: row, isStrict: true) ?? check.changedKey(change.key.value)
            ?? (hasRows ? check.filledColumn(in: row) : nil)
        if found == nil, hasRows { checked.migration = pair }
        return found
    }

    /// Converts a change, or returns the schema that the table needs for the change.
    ///
    /// - Throws: An error of the kind `data` if the record is bad. A bad record never evolves the table.
    package func convert(_ change: RecordChange) throws(ConnectError) -> Conversion {
        try checkTypes(of: change)
        do { return try convertOrEvolve(change) } catch {
            guard let rewrite = try rewrite(for: change) else { throw error }
            return rewrite
        }
    }

    /// Returns the rewrite of the first decimal column that cannot hold the change's number.
    private func rewrite(for change: RecordChange) throws(ConnectError) -> Conversion? {
        guard options.canRewrite, options.isCreatedBySink, change.action != .delete else {
            return nil
        }
        var found: Conversion?
        try root.forEachField(of: change.row.value, schema: change.row.schema) {
            _, value, position, source in
            guard found == nil, !value.isNull, let position,
                case .decimal = schema.fields[position].type,
                !schema.identifierFieldIDs.contains(schema.fields[position].id),
                !options.idColumns.contains(schema.fields[position].name),
                value.primitive(as: schema.fields[position].type, meaning: source.meaning) == nil
            else { return }
            found = DecimalRange(value, from: source).map { .rewrite(column: position, $0) }
        }
        return found
    }

    /// Chooses a decimal type from the change's number for each new top-level column whose declared numbers fit no
    /// decimal type. A key remains text, because a rewrite would change the key's field ID.
    private func chooseDecimalTypes(in evolved: inout IcebergSchema, for change: RecordChange)
        throws(ConnectError)
    {
        guard options.canRewrite else { return }
        try root.forEachField(of: change.row.value, schema: change.row.schema) {
            name, value, position, source in
            guard position == nil, source.schema?.primitiveType == .string,
                !options.textColumns.contains(name),
                let index = evolved.fields.firstIndex(where: { options.isSameName($0.name, name) }),
                !evolved.identifierFieldIDs.contains(evolved.fields[index].id),
                let range = DecimalRange(value, from: source)
            else { return }
            evolved.fields[index].type = range.type
        }
    }

    private func convertOrEvolve(_ change: RecordChange) throws(ConnectError) -> Conversion {
        guard options.evolvesSchema, change.action == .append || change.action == .upsert else {
            return try convertWithoutEvolution(change)
        }
        if let rowSchema = change.row.value.struct?.schema {
            let pair = SchemaPair(
                row: rowSchema, key: change.action == .upsert ? change.key.schema : nil)
            if pair != checked.evolution, !coveredSchemas.contains(pair) {
                if let evolution = try evolution(for: change) { return evolution }
                if coveredSchemas.count >= Self.coveredSchemasMax { coveredSchemas.removeAll() }
                coveredSchemas.insert(pair)
                checked.evolution = pair
            }
            return try convertWithoutEvolution(change)
        }
        // Inferring a schema is slow, so do it only for a schemaless record that does not fit.
        let result = Result { () throws(ConnectError) in try convertWithoutEvolution(change) }
        if case .success(let conversion) = result, ignoredFields.isEmpty { return conversion }
        if let evolution = try evolution(for: change) { return evolution }
        return try result.get()
    }

    private func checkTypes(of change: RecordChange) throws(ConnectError) {
        guard let row = change.row.value.struct?.schema, row != checked.types else { return }
        let check = MigrationCheck(root: root, schema: schema, options: options)
        if let mismatch = check.retypedColumn(in: row, isStrict: false) {
            throw ConnectError(
                .data, mismatch,
                remedy: "Convert or rename the field with a transform, or write to a new table.")
        }
        checked.types = row
        textNumberColumns = row.fields.filter(storesNumbersAsText).map(\.name)
    }

    private func storesNumbersAsText(_ field: Field) -> Bool {
        guard options.isCreatedBySink, let position = root.position(ofField: field.name) else {
            return false
        }
        var (source, type) = (field.schema, schema.fields[position].type)
        while case .list(let element) = type, let elements = source.valueSchema {
            (source, type) = (elements, element.type)
        }
        return source.isDecimal && type == .string
    }

    /// Rejects an appended change event that lacks a value, because no earlier row can supply the value.
    private func checkHasNoPlaceholder(_ change: RecordChange) throws(ConnectError) {
        let after = change.row.value[field: "after"].flatMap { $0.hasFields ? $0 : nil }
        guard let placeholder = options.placeholder,
            let row = after ?? (change.isCaptured ? change.row.value : nil)
        else { return }
        let values =
            if case .map(let entries) = row { entries.map(\.value) } else {
                row.struct?.values ?? []
            }
        guard let index = values.firstIndex(where: placeholder.matchesAfterConversion) else {
            return
        }
        throw ConnectError(
            .data,
            "The change event has the placeholder for an unchanged value in '\(row.fieldNames?[index] ?? "")'.",
            remedy: "Set REPLICA IDENTITY FULL on the source table. To store placeholders, set "
                + "unavailable.value.placeholder to an empty string.")
    }

    /// Converts a change of a table without a key, whose events must have complete rows.
    private func convertKeyless(_ change: RecordChange, notes: inout Column.Notes)
        throws(ConnectError) -> Conversion
    {
        let isDelete = change.action == .delete
        var rows: [[ParquetValue]?] = []
        for data in isDelete ? [change.row, .null] : [change.previousRow, change.row] {
            rows.append(
                data.value.hasFields
                    ? try root.convertFields(
                        of: data.value, schema: data.schema, placeholder: options.placeholder,
                        notes: &notes) : nil)
        }
        let needsOldRow = isDelete || change.envelope[field: "op"] == .string("u")
        guard notes.unchangedColumns.isEmpty, rows[0] != nil || !needsOldRow,
            rows[1] != nil || isDelete
        else {
            throw ConnectError(
                .data, "The source table has no key, and the change event lacks a complete row.",
                remedy: "Add a primary key to the source table, or set REPLICA IDENTITY FULL on it."
            )
        }
        if let new = rows[1] { try root.checkRequiredFields(in: new) }
        return .replace(old: needsOldRow ? rows[0] : nil, new: rows[1])
    }

    private func convertWithoutEvolution(_ change: RecordChange) throws(ConnectError) -> Conversion
    {
        var notes = Column.Notes()
        defer { ignoredFields = notes.ignoredFields }
        switch change.action {
        case .truncate: return .truncate
        case .delete where keys.isKeyless(change), .upsert where keys.isKeyless(change):
            return try convertKeyless(change, notes: &notes)
        case .delete: return .delete(try keys.key(of: change))
        case .append:
            try checkHasNoPlaceholder(change)
            let row = try root.convertFields(
                of: Self.row(of: change), schema: change.row.schema, notes: &notes)
            try root.checkRequiredFields(in: row)
            return .append(row: row)
        case .upsert:
            var row = try root.convertFields(
                of: Self.row(of: change), schema: change.row.schema,
                placeholder: options.placeholder, notes: &notes)
            let key = try keys.key(of: change)
            for (position, value) in zip(key.columns, key.values) { row[position] = value }
            let unchanged = notes.unchangedColumns.filter { !key.columns.contains($0) }.sorted()
            try root.checkRequiredFields(in: row, except: unchanged)
            return .upsert(
                Conversion.Upsert(
                    key: key, row: row, unchangedColumns: unchanged,
                    previousKey: try keys.previousKey(of: change, key: key)))
        }
    }

    private func evolution(for change: RecordChange) throws(ConnectError) -> Conversion? {
        ignoredFields = []
        var evolution = SchemaEvolution(of: schema, lastColumnID: lastColumnID, options: options)
        var evolved = schema
        evolved.fields = try evolution.fields(of: root, for: rowSchema(of: change))
        guard evolved != schema else { return nil }
        if options.isCreatedBySink { try chooseDecimalTypes(in: &evolved, for: change) }
        try check(change, fits: evolved)
        return .evolve(evolved, lastColumnID: evolution.lastColumnID)
    }

    private func check(_ change: RecordChange, fits schema: IcebergSchema) throws(ConnectError) {
        let trial = try RowConverter(
            schema: schema, lastColumnID: lastColumnID, nameMapping: nameMapping, options: options)
        _ = try trial.convertWithoutEvolution(change)
    }

    /// Returns the schema of a change's row, preceded by the key columns that only the record's key has.
    private func rowSchema(of change: RecordChange) throws(ConnectError) -> Schema {
        let isUpsert = change.action != .append
        let row = Schema.describing(
            fieldsOf: try Self.row(of: change), schema: change.row.schema,
            placeholder: isUpsert ? options.placeholder : nil)
        guard isUpsert, !keys.isKeyless(change) else { return row }
        let names = try keys.columnNames(for: change.key.value)
        var candidates: [(name: String, schema: Schema)] = []
        if change.key.value.hasFields {
            candidates = Schema.describing(fieldsOf: change.key.value, schema: change.key.schema)
                .fields.map { ($0.name, $0.schema) }
        } else if names.count == 1,
            let schema = change.key.schema ?? .inferred(from: change.key.value)
        {
            candidates = [(names[0], schema)]
        }
        var builder = SchemaBuilder(.struct, metadataOf: row)
        for (name, schema) in candidates
        where names.contains(where: { isSameColumn($0, name) })
            && !row.fields.contains(where: { isSameColumn($0.name, name) })
        {
            builder.addField(name, schema)
        }
        for field in row.fields { builder.addField(field.name, field.schema) }
        return builder.build()
    }

    private func isSameColumn(_ left: String, _ right: String) -> Bool {
        if let position = root.position(ofField: left) {
            return position == root.position(ofField: right)
        }
        return options.isSameName(left, right)
    }

    private static func row(of change: RecordChange) throws(ConnectError) -> Value {
        guard change.row.value.hasFields else {
            throw ConnectError(
                .data,
                "A row must be a struct or a map, but the record's row has the type \(change.row.value.typeName).",
                remedy: "Check value.converter, or wrap the value with the transform HoistField.")
        }
        return change.row.value
    }
}

extension RowOptions {
    func isSameName(_ left: String, _ right: String) -> Bool {
        isCaseInsensitive
            ? ExactName(left.lowercased()) == ExactName(right.lowercased())
            : ExactName(left) == ExactName(right)
    }
}
