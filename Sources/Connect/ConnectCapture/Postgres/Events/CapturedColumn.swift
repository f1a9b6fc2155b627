internal import ConnectAPI

/// A table's constraints, defaults and key from the catalog. The definition may be newer than the decoded change.
struct TableDefinition {
    struct Column {
        var column: Relation.Column
        var isRequired: Bool
        var defaultExpression: String?
    }

    /// The columns, except for generated columns, which pgoutput omits.
    var columns: [Column] = []
    /// The primary key's columns. A table without a primary key uses its replica identity or another unique index.
    var key: [String] = []
    /// True if two rows may have the same key until a statement or a transaction ends.
    var isKeyDeferrable = false

    subscript(name: String) -> Column? { columns.first { $0.column.name == name } }

    /// The columns by which a snapshot can order the rows and resume. The list is empty if the key is nullable.
    var orderingKey: [String] { key.allSatisfy { self[$0]?.isRequired == true } ? key : [] }
}

/// A column that appears in the key or the value of change events, with its schema and its decoder.
struct CapturedColumn {
    /// The column's index in a `Tuple`.
    let index: Int
    let name: String
    var schema: Schema
    let decoder: ValueDecoder
    /// The value that is used if this NOT NULL column is missing from the old row of an update or a delete.
    let fallback: Value
    /// The substitute for an unchanged TOAST value, or nil if the column's schema cannot hold a placeholder.
    let placeholder: Value?
    private(set) var redaction: PostgresSettings.Redaction?

    init(
        index: Int, definition: TableDefinition.Column, type: PostgresType,
        mapping: TypeMapper.Mapping, marker: [UInt8]
    ) {
        self.index = index
        name = definition.column.name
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

    /// Applies a redaction to the column. Masks and hashes apply to text, and truncation applies to text and bytes.
    mutating func apply(_ redaction: PostgresSettings.Redaction) {
        switch redaction {
        case .mask, .hash:
            guard schema.kind == .string else { return }
            schema = schema.modified { $0.setParameter("masked", "true") }
        case .truncate(let length):
            guard schema.kind == .string || (schema.kind == .bytes && schema.name == nil) else {
                return
            }
            schema = schema.modified { $0.setParameter("truncateLength", String(length)) }
        }
        self.redaction = redaction
    }

    /// Adds the SQL type to the schema's parameters.
    mutating func addSourceTypeParameters(_ type: PostgresType, modifier: Int32) {
        var sizes: [Int32] = []
        if type.name == "numeric", let (precision, scale) = TypeMapper.precisionAndScale(modifier) {
            sizes = [precision, scale]
        } else if ["varchar", "bpchar"].contains(type.name), modifier >= 4 {
            sizes = [modifier - 4, 0]
        }
        schema = schema.modified { [name] builder in
            builder.setParameter("__debezium.source.column.type", type.name.uppercased())
            for (parameter, size) in zip(["length", "scale"], sizes) {
                builder.setParameter("__debezium.source.column.\(parameter)", String(size))
            }
            builder.setParameter("__debezium.source.column.name", name)
        }
    }
}

extension PostgresSettings.Redaction {
    /// True if the redacted result depends on the column's value, as with hashing and truncation but not masking.
    var dependsOnValue: Bool { if case .mask = self { false } else { true } }

    func apply(to value: Value) throws -> Value {
        switch (self, value) {
        case (.hash(let hash), .string(let text)): .string(try hash.hash(text))
        case (.mask(let length), _): .string(String(repeating: "*", count: length))
        case (.truncate(let length), .string(let text)):
            .string(String(text.unicodeScalars.prefix(length)))
        case (.truncate(let length), .bytes(let bytes)): .bytes(Array(bytes.prefix(length)))
        case (.truncate, _), (.hash, _): value
        }
    }
}
