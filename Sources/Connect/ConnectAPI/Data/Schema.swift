/// The type of a value, with optional metadata. It corresponds to Kafka's `ConnectSchema`.
///
/// A schema is immutable. Create it once and use the same instance for all records: comparing an instance with itself
/// and hashing take constant time, and converters and transforms cache their work per schema.
public final class Schema: Sendable {
    /// The physical type. The raw value is the name of Kafka's `Schema.Type` in lower case.
    public enum Kind: String, Hashable, Sendable, CaseIterable {
        /// A primitive type.
        case int8, int16, int32, int64, float32, float64, boolean, string, bytes
        /// A type that contains other values.
        case array, map, `struct`

        /// True unless the type is an array, a map or a struct.
        public var isPrimitive: Bool { self != .array && self != .map && self != .struct }
    }

    /// A name-value pair that qualifies a schema, such as the scale of a decimal.
    public struct Parameter: Hashable, Sendable {
        /// The name of the parameter, such as `scale`.
        public var name: String
        /// The value of the parameter.
        public var value: String

        /// Creates a parameter.
        public init(_ name: String, _ value: String) {
            self.name = name
            self.value = value
        }
    }

    /// The physical type of the schema's values.
    public let kind: Kind
    /// Whether the value may be null.
    public let isOptional: Bool
    /// The value that replaces null, or `.null` if the schema has no default.
    public let defaultValue: Value
    /// The name of the schema, which may identify a logical type.
    public let name: String?
    /// The version of the schema, if its author assigned a version.
    public let version: Int32?
    /// The documentation of the schema.
    public let doc: String?
    /// The parameters, in the order in which converters write them.
    public let parameters: [Parameter]
    /// The fields of a struct. The array is empty for all other kinds of schema.
    public let fields: [Field]
    /// The schema of a map's keys.
    public let keySchema: Schema?
    /// The schema of a map's values or an array's elements.
    public let valueSchema: Schema?
    /// The logical type that the schema's name and kind identify, or nil for a plain physical type.
    public let logicalType: LogicalType?

    private let fieldIndexes: [String: Int]
    private let precomputedHash: Int

    init(_ builder: SchemaBuilder) {
        kind = builder.kind
        isOptional = builder.isOptional
        defaultValue = builder.defaultValue
        name = builder.name
        version = builder.version
        doc = builder.doc
        parameters = builder.parameters
        fields = builder.fields
        keySchema = builder.keySchema
        valueSchema = builder.valueSchema
        logicalType = LogicalType(builder)
        fieldIndexes = Dictionary(fields.map { ($0.name, $0.index) }) { first, _ in first }
        var hasher = Hasher()
        hasher.combine(kind)
        hasher.combine(isOptional)
        hasher.combine(name)
        hasher.combine(version)
        hasher.combine(fields)
        hasher.combine(valueSchema)
        precomputedHash = hasher.finalize()
    }

    /// Returns the field with this name, or nil if there is none.
    public func field(_ name: String) -> Field? { index(ofField: name).map { fields[$0] } }

    func index(ofField name: String) -> Int? {
        // A search among a few fields is several times faster than hashing the name. Only the dictionary finds a name
        // that is canonically equivalent but has another length.
        if fields.count <= 16 {
            let length = name.utf8.count
            for index in fields.indices where fields[index].name.utf8.count == length {
                if fields[index].name == name { return index }
            }
        }
        return fieldIndexes[name]
    }

    /// Returns the value of the parameter with this name, or nil if there is none.
    public func parameter(_ name: String) -> String? { parameters.first { $0.name == name }?.value }

    /// Returns a copy of this schema with the modifications that `change` makes to its builder.
    public func modified(_ change: (inout SchemaBuilder) -> Void) -> Schema {
        var builder = SchemaBuilder(self)
        change(&builder)
        return builder.build()
    }

    /// Returns this schema if it is optional, and otherwise an optional copy.
    public func optional() -> Schema { isOptional ? self : modified { $0.isOptional = true } }
}

extension Schema: Hashable, CustomStringConvertible {
    public static func == (a: Schema, b: Schema) -> Bool {
        if a === b { return true }
        return a.precomputedHash == b.precomputedHash && a.kind == b.kind
            && a.isOptional == b.isOptional && a.name == b.name && a.version == b.version
            && a.doc == b.doc && a.parameters == b.parameters && a.fields == b.fields
            && a.keySchema == b.keySchema && a.valueSchema == b.valueSchema
            && a.defaultValue == b.defaultValue
    }

    public func hash(into hasher: inout Hasher) { hasher.combine(precomputedHash) }

    public var description: String { name.map { "\($0) (\(kind.rawValue))" } ?? kind.rawValue }
}

extension Schema {
    /// The schema of a required 8-bit integer.
    public static let int8 = SchemaBuilder(.int8).build()
    /// The schema of a required 16-bit integer.
    public static let int16 = SchemaBuilder(.int16).build()
    /// The schema of a required 32-bit integer.
    public static let int32 = SchemaBuilder(.int32).build()
    /// The schema of a required 64-bit integer.
    public static let int64 = SchemaBuilder(.int64).build()
    /// The schema of a required 32-bit floating-point number.
    public static let float32 = SchemaBuilder(.float32).build()
    /// The schema of a required 64-bit floating-point number.
    public static let float64 = SchemaBuilder(.float64).build()
    /// The schema of a required Boolean.
    public static let boolean = SchemaBuilder(.boolean).build()
    /// The schema of a required string.
    public static let string = SchemaBuilder(.string).build()
    /// The schema of a required byte array.
    public static let bytes = SchemaBuilder(.bytes).build()

    /// The schema of an 8-bit integer that may be null.
    public static let optionalInt8 = int8.optional()
    /// The schema of a 16-bit integer that may be null.
    public static let optionalInt16 = int16.optional()
    /// The schema of a 32-bit integer that may be null.
    public static let optionalInt32 = int32.optional()
    /// The schema of a 64-bit integer that may be null.
    public static let optionalInt64 = int64.optional()
    /// The schema of a 32-bit floating-point number that may be null.
    public static let optionalFloat32 = float32.optional()
    /// The schema of a 64-bit floating-point number that may be null.
    public static let optionalFloat64 = float64.optional()
    /// The schema of a Boolean that may be null.
    public static let optionalBoolean = boolean.optional()
    /// The schema of a string that may be null.
    public static let optionalString = string.optional()
    /// The schema of a byte array that may be null.
    public static let optionalBytes = bytes.optional()

    /// The schema of a required date, as Kafka's logical type `Date`.
    public static let date = SchemaBuilder(logical: .date).build()
    /// The schema of a required time of day, as Kafka's logical type `Time`.
    public static let time = SchemaBuilder(logical: .time).build()
    /// The schema of a required timestamp, as Kafka's logical type `Timestamp`.
    public static let timestamp = SchemaBuilder(logical: .timestamp).build()

    /// Returns a required schema for decimals with `scale` digits after the point.
    public static func decimal(scale: Int32) -> Schema {
        SchemaBuilder(logical: .decimal(scale: scale)).build()
    }

    /// Returns a required array schema.
    public static func array(of element: Schema) -> Schema {
        SchemaBuilder(arrayOf: element).build()
    }

    /// Returns a required map schema.
    public static func map(keys: Schema, values: Schema) -> Schema {
        SchemaBuilder(keys: keys, values: values).build()
    }

    /// Returns a required struct schema. The field names must be distinct.
    public static func `struct`(name: String? = nil, _ fields: KeyValuePairs<String, Schema>)
        -> Schema
    {
        var builder = SchemaBuilder(.struct, name: name)
        for (name, schema) in fields { builder.addField(name, schema) }
        return builder.build()
    }
}

/// A field of a struct schema.
public struct Field: Hashable, Sendable {
    /// The name of the field, which is unique within its struct.
    public let name: String
    /// The field's index in `Schema.fields` and in `Struct.values`.
    public let index: Int
    /// The schema of the field's values.
    public let schema: Schema
}

/// One of Kafka's four logical types. Other named schemas, such as Debezium's, use values of their physical type.
public enum LogicalType: Hashable, Sendable {
    /// A decimal number. Its values are `Value.decimal`, and its physical type is bytes.
    case decimal(scale: Int32)
    /// A calendar date. Its values are `Value.date`, and its physical type is int32.
    case date
    /// A time of day. Its values are `Value.time`, and its physical type is int32.
    case time
    /// A point in time. Its values are `Value.timestamp`, and its physical type is int64.
    case timestamp

    /// The schema name that identifies this logical type, such as `org.apache.kafka.connect.data.Date`.
    public var schemaName: String {
        switch self {
        case .decimal: "org.apache.kafka.connect.data.Decimal"
        case .date: "org.apache.kafka.connect.data.Date"
        case .time: "org.apache.kafka.connect.data.Time"
        case .timestamp: "org.apache.kafka.connect.data.Timestamp"
        }
    }

    /// The physical type in which values of this logical type are encoded.
    public var kind: Schema.Kind {
        switch self {
        case .decimal: .bytes
        case .date, .time: .int32
        case .timestamp: .int64
        }
    }

    fileprivate init?(_ builder: SchemaBuilder) {
        guard let name = builder.name else { return nil }
        let scale = builder.parameters.first { $0.name == "scale" }.flatMap { Int32($0.value) }
        let candidates =
            [.date, .time, .timestamp] + (scale.map { [Self.decimal(scale: $0)] } ?? [])
        guard
            let match = candidates.first(where: { $0.kind == builder.kind && $0.schemaName == name }
            )
        else { return nil }
        self = match
    }
}
