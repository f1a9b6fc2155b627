/// The validated schema of a Parquet file, which has one column for each scalar field at any depth.
///
/// Lists and maps have the three-level form that `LogicalTypes.md` of the Parquet specification requires of writers.
package struct ParquetSchema: Sendable {
    /// The maximum number of columns.
    package static let columnsMax = 10_000
    /// The maximum nesting of fields. A list or a map counts as two levels.
    package static let depthMax = 64

    /// The root of the schema tree, whose children are the top-level fields. Parquet calls this node the message.
    let root: SchemaNode
    /// The columns, in depth-first order.
    let columns: [ColumnDescriptor]

    /// The number of top-level fields.
    package var fieldCount: Int { root.children.count }

    /// Creates a schema with the name of its root message and its top-level fields. Throws if the schema exceeds a
    /// limit, or if Parquet cannot represent a field.
    package init(name: String, fields: [ParquetField]) throws(ParquetError) {
        var builder = SchemaTreeBuilder()
        root = try builder.makeNode(
            ParquetField(name, .group(fields)), .required, at: SchemaPosition(path: []))
        columns = builder.columns
    }
}

/// The location of a field in a schema, with the levels that a value of the field has (Dremel paper, section 4.1).
struct SchemaPosition: Sendable {
    /// The names of the field and its ancestors, without the root.
    var path: [String]
    /// The number of repeated fields in `path`.
    var repetitionLevel: UInt8 = 0
    /// The number of optional and repeated fields in `path`.
    var definitionLevel: UInt8 = 0

    /// The words with which an error message names the field, such as "The field address.city".
    var fieldDescription: String {
        path.isEmpty ? "The top-level record" : "The field \(path.joined(separator: "."))"
    }
}

/// The type and the position of one column.
struct ColumnDescriptor: Sendable {
    let id: Int32?
    let type: ParquetScalarType
    let position: SchemaPosition
}

/// An element of the schema tree as a file stores it, which includes the repeated groups within lists and maps.
struct SchemaNode: Sendable {
    /// How often a field can occur in its parent. The raw values match `FieldRepetitionType` in `parquet.thrift`.
    enum Repetition: Int, Sendable {
        case required, optional, repeated
    }

    enum Kind: Sendable {
        case scalar(ParquetScalarType)
        case group
        /// A list or a map. The only child is the repeated group.
        case list, map
    }

    let name: String
    let id: Int32?
    let kind: Kind
    let repetition: Repetition
    let position: SchemaPosition
    let children: [SchemaNode]
    /// The indexes of the columns at or below this node.
    let columns: Range<Int>
}

/// A builder that converts fields to a tree of `SchemaNode` values. It validates each field and numbers the columns.
private struct SchemaTreeBuilder {
    private(set) var columns: [ColumnDescriptor] = []

    mutating func makeNode(
        _ field: ParquetField, _ repetition: SchemaNode.Repetition,
        at position: SchemaPosition
    ) throws(ParquetError) -> SchemaNode {
        let firstColumn = columns.count
        let kind: SchemaNode.Kind
        var children: [SchemaNode] = []
        switch field.type {
        case .scalar(let scalar):
            kind = .scalar(scalar)
            try addColumn(scalar, id: field.id, at: position)
        case .group(let fields):
            kind = .group
            guard !fields.isEmpty else {
                throw ParquetError("\(position.fieldDescription) is a struct without fields.")
            }
            for field in fields {
                let repetition: SchemaNode.Repetition = field.isOptional ? .optional : .required
                children.append(try makeChildNode(field, repetition, of: position))
            }
        case .list(let type, let isOptional, let id):
            kind = .list
            let element = ParquetField("element", type, isOptional: isOptional, id: id)
            children = [
                try makeChildNode(ParquetField("list", .group([element])), .repeated, of: position)
            ]
        case .map(let keys, let values, let isOptional, let keyID, let valueID):
            kind = .map
            let entry = [
                ParquetField("key", keys, id: keyID),
                ParquetField("value", values, isOptional: isOptional, id: valueID),
            ]
            children = [
                try makeChildNode(ParquetField("key_value", .group(entry)), .repeated, of: position)
            ]
        }
        return SchemaNode(
            name: field.name, id: field.id, kind: kind, repetition: repetition, position: position,
            children: children,
            columns: firstColumn..<columns.count)
    }

    private mutating func makeChildNode(
        _ field: ParquetField, _ repetition: SchemaNode.Repetition,
        of parent: SchemaPosition
    ) throws(ParquetError) -> SchemaNode {
        guard parent.path.count < ParquetSchema.depthMax else { throw .tooDeep }
        var position = parent
        position.path.append(field.name)
        if repetition != .required { position.definitionLevel += 1 }
        if repetition == .repeated { position.repetitionLevel += 1 }
        return try makeNode(field, repetition, at: position)
    }

    private mutating func addColumn(
        _ type: ParquetScalarType, id: Int32?, at position: SchemaPosition
    )
        throws(ParquetError)
    {
        guard columns.count < ParquetSchema.columnsMax else { throw .tooManyColumns }
        if let size = type.fixedSize, !(1...Int(Int32.max)).contains(size) {
            throw ParquetError("\(position.fieldDescription) has the invalid fixed size \(size).")
        }
        if case .decimal(let decimal) = type,
            !(1...ParquetDecimalType.precisionMax).contains(decimal.precision)
                || !(0...decimal.precision).contains(decimal.scale)
        {
            throw ParquetError(
                "\(position.fieldDescription) is a decimal with the precision \(decimal.precision) and the scale "
                    + "\(decimal.scale). The precision must be from 1 to \(ParquetDecimalType.precisionMax), "
                    + "and the scale from 0 to the precision.")
        }
        columns.append(ColumnDescriptor(id: id, type: type, position: position))
    }
}

extension ParquetError {
    package static let tooDeep = ParquetError(
        "The schema is nested more than \(ParquetSchema.depthMax) levels deep.")
    package static let tooManyColumns = ParquetError(
        "The schema has more than \(ParquetSchema.columnsMax) columns.")
}

/// The way in which a file stores the values of a column. The raw values match `Type` in `parquet.thrift`.
enum PhysicalType: Int {
    case boolean = 0
    case int32 = 1
    case int64 = 2
    case float = 4
    case double = 5
    case byteArray = 6
    case fixedLengthByteArray = 7
}

extension ParquetScalarType {
    var physicalType: PhysicalType {
        switch self {
        case .boolean: .boolean
        case .int32, .date, .timeMillis: .int32
        case .int64, .timestampMillis, .timeMicros, .timestampMicros: .int64
        case .float: .float
        case .double: .double
        case .bytes, .string, .enumeration: .byteArray
        case .fixed, .uuid: .fixedLengthByteArray
        case .decimal(let decimal): decimal.physicalType
        }
    }

    /// The length of each value if the physical type is `fixedLengthByteArray`, and otherwise nil.
    var fixedSize: Int? {
        if case .uuid = self { return 16 }
        if case .fixed(let size) = self { return size }
        if case .decimal(let decimal) = self { return decimal.fixedSize }
        return nil
    }
}
