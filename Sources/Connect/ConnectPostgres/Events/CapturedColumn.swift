internal import ConnectAPI
internal import ConnectCapture

/// A table's constraints, defaults and key from the catalog. The definition may be newer than the decoded change.
struct TableDefinition {
    struct Column {
        var column: Relation.Column
        var isRequired: Bool
        var defaultExpression: String?
        var isMultidimensional = false
        /// True for a generated column that the publication omits.
        var isUnpublished = false
    }

    /// The columns. The list has the unpublished columns only with `verification.mode=copy`.
    var columns: [Column] = []
    /// The primary key's columns. A table without a primary key uses its replica identity or another unique index.
    var key: [String] = []
    /// True if two rows may have the same key until a statement or a transaction ends.
    var isKeyDeferrable = false

    subscript(name: String) -> Column? { columns.first { $0.column.name == name } }

    /// The columns by which a snapshot can order the rows and resume. The list is empty if the key is nullable.
    var orderingKey: [String] { key.allSatisfy { self[$0]?.isRequired == true } ? key : [] }
}

/// The decoder and the substitute values of a column that appears in the key or the value of change events.
struct CapturedColumn {
    /// The column's schema before the settings of columns are applied.
    let schema: Schema
    let decoder: ValueDecoder
    /// The value that is used if this NOT NULL column is missing from the old row of an update or a delete.
    let fallback: Value
    /// The substitute for an unchanged TOAST value, or nil if the column's schema cannot hold a placeholder.
    let placeholder: Value?

    init(
        definition: TableDefinition.Column, type: PostgresType, mapping: TypeMapper.Mapping,
        marker: [UInt8]
    ) {
        decoder = mapping.decoder
        schema = mapping.schema.modified { builder in
            builder.isOptional = !definition.isRequired
            guard let expression = definition.defaultExpression else { return }
            builder.defaultValue = mapping.decoder.defaultValue(
                expression: expression, type: type, schema: mapping.schema)
        }
        fallback = definition.isRequired ? decoder.missingColumnValue(schema: schema) : .null
        placeholder = ValueDecoder.toastPlaceholder(marker, schema: schema)
    }
}

extension SourceType {
    init(_ type: PostgresType, modifier: Int32) {
        var sizes: [Int] = []
        if type.name == "numeric", let (precision, scale) = TypeMapper.precisionAndScale(modifier) {
            sizes = [Int(precision), Int(scale)]
        } else if ["varchar", "bpchar"].contains(type.name), modifier >= 4 {
            sizes = [Int(modifier - 4), 0]
        }
        let effective = modifier >= 0 ? modifier : type.modifier
        self.init(
            name: type.name, sizes: sizes, charactersMax: effective > 4 ? Int(effective - 4) : nil)
    }
}
