internal import ConnectAPI
internal import IcebergFormat

/// The computation of the columns that a table needs for a record's schema.
///
/// It adds optional columns, widens columns and makes columns optional. It never drops or renames a column, so every
/// record that fitted the old schema also fits the new one.
struct SchemaEvolution {
    /// The maximum number of fields at all levels. The limit stops a table whose records use data as field names.
    static let fieldsMax = 5_000
    /// The maximum nesting of fields. Each level takes three levels of JSON in the table metadata.
    static let depthMax = 16
    /// The specification reserves the higher IDs for metadata columns.
    private static let fieldIDMax = 2_147_483_447

    private(set) var lastColumnID: Int
    private let options: RowOptions
    private let identifierFieldIDs: [Int]
    /// The dotted names of all fields, in lower case.
    private var paths: Set<String> = []

    init(of schema: IcebergSchema, lastColumnID: Int, options: RowOptions) {
        self.lastColumnID = max(lastColumnID, schema.highestFieldID)
        self.options = options
        identifierFieldIDs = schema.identifierFieldIDs
        addPaths(of: schema.fields, in: "")
    }

    /// Returns the schema of a new table, whose identifier fields are `keyNames`.
    mutating func newSchema(for row: Schema, keyNames: [String]) throws(ConnectError)
        -> IcebergSchema
    {
        var schema = IcebergSchema(fields: try newFields(row.fields, in: "", depth: 1))
        guard !schema.fields.isEmpty else {
            throw ConnectError(
                .data, "The record has no field from which a column of a new table can be derived.",
                remedy: "Create the table first, or use a converter that provides schemas.")
        }
        for name in keyNames {
            guard let index = schema.fields.firstIndex(where: { options.isSameName($0.name, name) })
            else {
                throw ConnectError(
                    .data, "The record has no value for the key column '\(name)'.",
                    remedy: "Name top-level fields in iceberg.tables.default-id-columns.")
            }
            try schema.fields[index].checkCanIdentifyRows()
            schema.fields[index].isRequired = true
            schema.identifierFieldIDs.append(schema.fields[index].id)
        }
        schema.identifierFieldIDs = Set(schema.identifierFieldIDs).sorted()
        return schema
    }

    /// Returns the fields that the struct `column` needs for the struct schema `schema`.
    mutating func fields(of column: Column, for schema: Schema, depth: Int = 1) throws(ConnectError)
        -> [IcebergField]
    {
        var fields = column.children.map(\.field)
        var absent = Set(fields.indices)
        for field in schema.fields {
            if let position = column.position(ofField: field.name) {
                absent.remove(position)
                fields[position] = try evolved(
                    column.children[position], for: field.schema, depth: depth)
            } else if field.schema.hasColumn {
                var added = try newField(field.name, field.schema, in: column.path, depth: depth)
                added.isRequired = false
                fields.append(added)
            }
        }
        for position in absent where !schema.isInferred && fields[position].writeDefault == nil {
            makeOptional(&fields[position])
        }
        return fields
    }

    private mutating func evolved(_ column: Column, for schema: Schema, depth: Int)
        throws(ConnectError) -> IcebergField
    {
        var field = column.field
        let children = column.children
        switch (field.type, schema.kind, schema.valueSchema) {
        case (.struct, .struct, _) where schema.primitiveType == nil:
            field.type = .struct(try fields(of: column, for: schema, depth: depth + 1))
        case (.list, .array, let element?):
            field.type = .list(element: try evolved(children[0], for: element, depth: depth + 1))
        case (.map(let key, _), .map, let value?):
            field.type = .map(
                key: key, value: try evolved(children[1], for: value, depth: depth + 1))
        default:
            if !schema.isInferred, let wider = schema.wideningType,
                field.type.canBePromoted(to: wider)
            {
                field.type = wider
            }
        }
        if schema.isOptional, !schema.isInferred { makeOptional(&field) }
        return field
    }

    /// Makes a field optional unless it is or contains an identifier field, which Iceberg requires to stay required.
    private func makeOptional(_ field: inout IcebergField) {
        func identifies(_ field: IcebergField) -> Bool {
            identifierFieldIDs.contains(field.id) || field.type.children.contains(where: identifies)
        }
        if !identifies(field) { field.isRequired = false }
    }

    private mutating func newFields(_ fields: [Field], in parent: String, depth: Int)
        throws(ConnectError) -> [IcebergField]
    {
        try fields.filter(\.schema.hasColumn).map { field throws(ConnectError) in
            try newField(field.name, field.schema, in: parent, depth: depth)
        }
    }

    private mutating func newField(_ name: String, _ schema: Schema, in parent: String, depth: Int)
        throws(ConnectError) -> IcebergField
    {
        let path = Column.path(of: name, in: parent)
        guard depth <= Self.depthMax, paths.count < Self.fieldsMax, lastColumnID < Self.fieldIDMax
        else {
            throw ConnectError(
                .data,
                "The column '\(path)' would exceed the limit of \(Self.fieldsMax) fields or \(Self.depthMax) levels.",
                remedy:
                    "Store objects with many different names as maps, for example with JsonToMapTransform."
            )
        }
        // Most engines compare names without regard to case, and Java's library indexes fields by dotted name.
        guard !name.isEmpty, paths.insert(path.lowercased()).inserted else {
            throw ConnectError(
                .data,
                "The name of the field '\(path)' is empty, or equals another column's name when case is ignored.",
                remedy: "Set iceberg.tables.schema-case-insensitive=true, or rename the field.")
        }
        lastColumnID += 1
        let id = lastColumnID
        return IcebergField(
            id: id, name: name, type: try newType(for: schema, at: path, depth: depth + 1),
            isRequired: !schema.isOptional && !options.forcesOptional)
    }

    private mutating func newType(for schema: Schema, at path: String, depth: Int)
        throws(ConnectError) -> IcebergType
    {
        if let type = schema.primitiveType { return type }
        guard let valueSchema = schema.valueSchema else {
            return .struct(try newFields(schema.fields, in: path, depth: depth))
        }
        guard let keySchema = schema.keySchema else {
            return .list(element: try newField("element", valueSchema, in: path, depth: depth))
        }
        guard keySchema.primitiveType != nil else {
            throw ConnectError(.data, "The keys of the map '\(path)' are not of a primitive type.")
        }
        var key = try newField("key", keySchema, in: path, depth: depth)
        key.isRequired = true
        return .map(key: key, value: try newField("value", valueSchema, in: path, depth: depth))
    }

    private mutating func addPaths(of fields: [IcebergField], in parent: String) {
        for field in fields {
            let path = Column.path(of: field.name, in: parent)
            paths.insert(path.lowercased())
            addPaths(of: field.type.children, in: path)
        }
    }
}

extension Schema {
    /// False for a struct without any primitive field, which Parquet cannot store, and for a collection of such
    /// structs.
    fileprivate var hasColumn: Bool {
        primitiveType != nil || valueSchema?.hasColumn ?? fields.contains { $0.schema.hasColumn }
    }
}
