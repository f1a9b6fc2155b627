internal import ConnectAPI
internal import ConnectFormats
internal import IcebergFormat
package import Parquet

/// The values that identify a row, in the table's types.
package struct RowKeyValues: Hashable, Sendable {
    /// The positions of the key's columns among the top-level columns, in ascending order.
    package let columns: [Int]
    /// One value for each of `columns`. No value is null.
    package let values: [ParquetValue]

    /// Compares the bytes of the values, because `==` merges canonically equivalent strings.
    func isIdentical(to other: Self) -> Bool {
        values.map(SingleValue.encode) == other.values.map(SingleValue.encode)
    }
}

/// The reader of the key of each change. The key columns are the `id-columns`, else the table's identifier fields, else
/// the fields of the record's key. A column takes its value from the row, and otherwise from the record's key.
struct KeyReader {
    private let root: Column
    private let hasIDColumns: Bool
    /// The names of the key columns, or an empty array if each record's key names them.
    private let names: [String]
    /// True once a record's primitive key has differed from its row's key column. Such a key cannot delete a row.
    var hasUnrelatedKeys = false
    /// The key columns for the schema of the latest key that was a struct.
    private var latest: (schema: Schema, columns: [Int])?

    init(root: Column, schema: IcebergSchema, idColumns: [String]) {
        self.root = root
        hasIDColumns = !idColumns.isEmpty
        names =
            hasIDColumns ? idColumns : schema.identifierFieldIDs.compactMap(schema.name(ofField:))
    }

    /// Returns true if the change is an event of a source table without a key, and nothing else names key columns.
    func isKeyless(_ change: RecordChange) -> Bool {
        names.isEmpty && change.key.value.isNull && !change.envelope.isNull
    }

    /// Returns the names of the key columns for a record with this key.
    func columnNames(for key: Value) throws(ConnectError) -> [String] {
        guard names.isEmpty else { return names }
        guard let fields = key.fieldNames, !fields.isEmpty else {
            throw ConnectError(
                .data, "An upsert needs a key, but the record's key is null or has no fields.",
                remedy: "Name the key's columns in iceberg.tables.default-id-columns.")
        }
        return fields
    }

    /// Returns the key of the row that a change writes or deletes.
    mutating func key(of change: RecordChange) throws(ConnectError) -> RowKeyValues {
        let columns = try columns(for: change.key.value)
        var values = try values(of: columns, in: change.row)
        if change.key.value.hasFields {
            if values.contains(.null) {
                let others = try self.values(of: columns, in: change.key)
                values = zip(values, others).map { $0 == .null ? $1 : $0 }
            }
        } else if columns.count == 1, !change.key.value.isNull {
            values[0] = try resolve(primitiveKey: change.key, rowValue: values[0], at: columns[0])
        }
        if let missing = values.firstIndex(of: .null) {
            throw ConnectError(
                .data,
                "The record has no value for the key column '\(root.children[columns[missing]].path)'.",
                remedy: change.row.value.isNull
                    ? "Use key columns that the record's key has, or skip tombstones with the predicate "
                        + "RecordIsTombstone if delete events precede them."
                    : "Name columns that are never null in iceberg.tables.default-id-columns.")
        }
        return RowKeyValues(columns: columns, values: values)
    }

    /// Returns the key of the row before an update, or nil if that key is unknown or equals `key`.
    func previousKey(of change: RecordChange, key: RowKeyValues) throws(ConnectError)
        -> RowKeyValues?
    {
        guard !change.previousRow.value.isNull else { return nil }
        let previous = RowKeyValues(
            columns: key.columns, values: try values(of: key.columns, in: change.previousRow))
        return previous.values.contains(.null) || previous.isIdentical(to: key) ? nil : previous
    }

    private mutating func columns(for key: Value) throws(ConnectError) -> [Int] {
        guard case .struct(let contents) = key else { return try findColumns(for: key) }
        if let latest, latest.schema === contents.schema { return latest.columns }
        let columns = try findColumns(for: key)
        latest = (contents.schema, columns)
        return columns
    }

    private func findColumns(for key: Value) throws(ConnectError) -> [Int] {
        let columns = try columnNames(for: key).map { name throws(ConnectError) in
            guard let position = root.position(ofField: name) else {
                throw ConnectError(
                    .data,
                    "The table has no top-level column '\(name)', which is a part of the key.",
                    remedy: "Add the column, or correct iceberg.tables.default-id-columns.")
            }
            try root.children[position].field.checkCanIdentifyRows()
            return position
        }
        // The source's primary key has gained a column, so distinct rows would replace each other.
        if !hasIDColumns, let fields = key.fieldNames, fields.count > columns.count,
            Set(columns).isSubset(of: fields.compactMap(root.position(ofField:)))
        {
            throw ConnectError(
                .data, "The record's key has more fields than the table has identifier fields.",
                remedy: "Name the key's columns in iceberg.tables.default-id-columns.")
        }
        return columns.count == 1 ? columns : Set(columns).sorted()
    }

    private func values(of columns: [Int], in data: SchemaAndValue) throws(ConnectError)
        -> [ParquetValue]
    {
        var values = [ParquetValue](repeating: .null, count: columns.count)
        var notes = Column.Notes()
        try root.forEachField(of: data.value, schema: data.schema) {
            _, value, position, source throws(ConnectError) in
            guard let position, let index = columns.firstIndex(of: position) else { return }
            values[index] = try root.children[position].convert(value, from: source, notes: &notes)
        }
        return values
    }

    /// Returns the value of the only key column for a record whose key is a primitive value.
    private mutating func resolve(
        primitiveKey key: SchemaAndValue, rowValue: ParquetValue, at position: Int
    ) throws(ConnectError) -> ParquetValue {
        let column = root.children[position]
        let keyValue = key.value.primitive(
            as: column.field.type, meaning: SourceType(key.schema).meaning)
        guard rowValue == .null else {
            if keyValue != rowValue { hasUnrelatedKeys = true }
            return rowValue
        }
        // `StringConverter` writes a struct as text of the form Struct{id=1}.
        guard let keyValue, !hasUnrelatedKeys, key.value.string?.hasPrefix("Struct{") != true else {
            throw ConnectError(
                .data,
                "The record's value lacks the key column '\(column.path)', and the keys of the topic are not "
                    + "values of that column.",
                remedy:
                    "Check key.converter and iceberg.tables.default-id-columns. If the remaining keys are values of "
                    + "that column, stop the connector, and set its offsets to their current values."
            )
        }
        return keyValue
    }
}

extension IcebergField {
    func checkCanIdentifyRows() throws(ConnectError) {
        guard type.isPrimitive, type != .float, type != .double else {
            throw ConnectError(
                .data, "The column '\(name)' has the type \(type), which a key cannot have.",
                remedy: "Name other columns in iceberg.tables.default-id-columns.")
        }
    }
}

extension Value {
    /// The names of the fields of a struct or of the entries of a map, or nil for any other value.
    var fieldNames: [String]? {
        if case .map(let entries) = self { return entries.map(\.key.javaText) }
        return self.struct?.schema.fields.map(\.name)
    }

    /// True for a struct and for a map.
    var hasFields: Bool { kind == .struct || kind == .map }
}
