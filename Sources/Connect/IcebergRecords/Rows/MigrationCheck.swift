internal import ConnectAPI
internal import IcebergFormat

/// The comparison of a record's schema with a table. It finds the migrations of the source that change rows without
/// writing events for them, so that adding or widening a column would leave the earlier rows wrong.
struct MigrationCheck {
    let root: Column
    let schema: IcebergSchema
    let options: RowOptions

    /// Returns a sentence about the first column that would give a field's values another meaning, or nil.
    ///
    /// - Parameter isStrict: If false, a string column accepts each value that has an unambiguous text, and the two
    ///   timestamp types accept each other's values.
    func retypedColumn(in row: Schema, isStrict: Bool) -> String? {
        guard options.isCreatedBySink else { return nil }
        return Self.mismatch(of: root, with: row, isStrict: isStrict).map { column, source in
            "The column '\(column.path)' has the type \(column.field.type), but the record's field has the type "
                + "\(source)."
        }
    }

    /// Returns a sentence about a difference between a change event's key and the table's identifier fields, or nil.
    func changedKey(_ key: Value) -> String? {
        guard options.isCreatedBySink, options.idColumns.isEmpty, key.isNull || key.hasFields else {
            return nil
        }
        let names = key.fieldNames ?? []
        let ids = names.map { root.position(ofField: $0).map { schema.fields[$0].id } ?? -1 }
        guard Set(ids) != Set(schema.identifierFieldIDs) else { return nil }
        let old = schema.identifierFieldIDs.compactMap(schema.name(ofField:))
        return "The key had the columns \(old), but the key now has the columns \(names)."
    }

    /// Returns a sentence about the first new column in which the source's earlier rows may not be null, or nil.
    func filledColumn(in row: Schema) -> String? {
        guard options.evolvesSchema else { return nil }
        let present = Set(row.fields.compactMap { root.position(ofField: $0.name) })
        // Only the record's key may have an identifier field.
        let absent = schema.fields.indices.first {
            !present.contains($0) && !schema.identifierFieldIDs.contains(schema.fields[$0].id)
        }
        for field in row.fields where root.position(ofField: field.name) == nil {
            if let absent {
                return
                    "The column '\(root.children[absent].path)' may have been renamed to '\(field.name)'."
            }
            if !field.schema.isOptional || !field.schema.defaultValue.isNull {
                return "The column '\(field.name)' was added with a default or without NULL."
            }
        }
        return nil
    }

    private static func mismatch(of column: Column, with source: Schema, isStrict: Bool) -> (
        Column, Schema
    )? {
        let type = column.field.type
        let meaning = SourceType(source).meaning
        if !isStrict, type == .string, meaning == .plain || source.kind == .string { return nil }
        if case .time = meaning, type == .time { return nil }
        if let natural = source.primitiveType {
            let fits =
                natural == type || (type.isNumber && (natural.isNumber || source.isDecimal))
                || (!isStrict && natural.isTimestamp && type.isTimestamp)
            return fits ? nil : (column, source)
        }
        var pairs: [(Column, Schema)] = []
        switch (type, source.kind) {
        case (.struct, .struct):
            pairs = source.fields.compactMap { field in
                column.position(ofField: field.name).map { (column.children[$0], field.schema) }
            }
        case (.list, .array), (.map, .map):
            pairs = Array(
                zip(column.children, [source.keySchema, source.valueSchema].compactMap { $0 }))
        case (.struct, .map): break
        default: return (column, source)
        }
        return pairs.lazy.compactMap { mismatch(of: $0, with: $1, isStrict: isStrict) }.first
    }
}

extension IcebergType {
    fileprivate var isNumber: Bool {
        if case .decimal = self { true } else { [.int, .long, .float, .double].contains(self) }
    }

    fileprivate var isTimestamp: Bool { self == .timestamp || self == .timestamptz }
}
