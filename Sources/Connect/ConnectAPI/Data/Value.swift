/// A key, a value or a header value in Connect's data model. Numbers and short strings need no allocation.
public enum Value: Hashable, Sendable {
    /// The absence of a value.
    case null
    /// A Boolean.
    case boolean(Bool)
    /// An 8-bit integer.
    case int8(Int8)
    /// A 16-bit integer.
    case int16(Int16)
    /// A 32-bit integer.
    case int32(Int32)
    /// A 64-bit integer.
    case int64(Int64)
    /// A 32-bit floating-point number.
    case float32(Float)
    /// A 64-bit floating-point number.
    case float64(Double)
    /// A string.
    case string(String)
    /// A byte array.
    case bytes([UInt8])
    /// A sequence of values.
    case array([Value])
    /// A map, as entries with distinct keys in insertion order. A schemaless JSON object is a map with string keys.
    case map([MapEntry])
    /// A value with the named fields of its schema.
    case `struct`(Struct)
    /// A decimal number of any precision, as Kafka's logical type `Decimal`.
    case decimal(BigDecimal)
    /// A date, as the number of days since 1970-01-01.
    case date(Int32)
    /// A time of day, as the number of milliseconds since midnight.
    case time(Int32)
    /// An instant, as the number of milliseconds since 1970-01-01T00:00:00Z.
    case timestamp(Int64)

    /// True if the value is `null`.
    @inlinable public var isNull: Bool { if case .null = self { true } else { false } }

    /// The contents of a string, or nil for any other value.
    public var string: String? { if case .string(let text) = self { text } else { nil } }

    /// The contents of a boolean, or nil for any other value.
    public var boolean: Bool? { if case .boolean(let flag) = self { flag } else { nil } }

    /// The contents of a struct, or nil for any other value.
    public var `struct`: Struct? { if case .struct(let contents) = self { contents } else { nil } }

    /// The contents of an integer of any width, or nil for any other value.
    public var integer: Int64? {
        switch self {
        case .int8(let number): Int64(number)
        case .int16(let number): Int64(number)
        case .int32(let number): Int64(number)
        case .int64(let number): number
        case .null, .boolean, .float32, .float64, .string, .bytes, .array, .map, .struct, .decimal,
            .date, .time, .timestamp:
            nil
        }
    }

    /// The physical type of the value, or nil if the value is null.
    public var kind: Schema.Kind? {
        switch self {
        case .null: nil
        case .boolean: .boolean
        case .int8: .int8
        case .int16: .int16
        case .int32, .date, .time: .int32
        case .int64, .timestamp: .int64
        case .float32: .float32
        case .float64: .float64
        case .string: .string
        case .bytes, .decimal: .bytes
        case .array: .array
        case .map: .map
        case .struct: .struct
        }
    }

    /// The logical type, or nil for a value of a physical type.
    public var logicalType: LogicalType? {
        switch self {
        case .decimal(let number): .decimal(scale: number.scale)
        case .date: .date
        case .time: .time
        case .timestamp: .timestamp
        case .null, .boolean, .int8, .int16, .int32, .int64, .float32, .float64, .string, .bytes,
            .array, .map, .struct:
            nil
        }
    }

    /// The name of the value's type. Error messages use this name, because they must not reveal the value itself.
    public var typeName: String { logicalType?.schemaName ?? kind?.rawValue ?? "null" }
}

/// A key and its value in `Value.map`.
public struct MapEntry: Hashable, Sendable {
    /// The key of the entry.
    public var key: Value
    /// The value of the entry.
    public var value: Value

    /// Creates an entry with a key of any type.
    public init(key: Value, value: Value) {
        self.key = key
        self.value = value
    }

    /// Creates an entry with a string key.
    public init(_ name: String, _ value: Value) { self.init(key: .string(name), value: value) }
}

extension [MapEntry] {
    /// The value for a string key, or nil if the key is absent. Assigning nil removes the entry. Lookups are O(n).
    public subscript(name: String) -> Value? {
        get { first { $0.key.string == name }?.value }
        set {
            switch (firstIndex { $0.key.string == name }, newValue) {
            case (let index?, let value?): self[index].value = value
            case (let index?, nil): remove(at: index)
            case (nil, let value?): append(MapEntry(name, value))
            case (nil, nil): break
            }
        }
    }
}

/// A value with one element per field of its schema.
public struct Struct: Hashable, Sendable {
    /// The schema that defines the struct's fields.
    public let schema: Schema
    /// The field values, without defaults applied. The array must have exactly one value per field, in schema order.
    public var values: [Value]

    /// Creates a struct from the values of all fields, in order. This initializer is the fastest way to build a struct,
    /// because it checks only the number of values.
    public init(_ schema: Schema, values: [Value]) {
        precondition(values.count == schema.fields.count, "A struct needs one value per field.")
        self.schema = schema
        self.values = values
    }

    /// Creates a struct whose fields are all null.
    public init(_ schema: Schema) {
        self.init(schema, values: Array(repeating: .null, count: schema.fields.count))
    }

    /// Returns a field's value without applying the field's default, or nil if the schema has no such field.
    public subscript(name: String) -> Value? { schema.index(ofField: name).map { values[$0] } }

    /// Returns the value of one of the schema's fields, or the field's default if the value is null.
    public func valueOrDefault(_ field: Field) -> Value {
        guard values[field.index].isNull else { return values[field.index] }
        if !field.schema.defaultValue.isNull, field.hasMeaningfulNull(in: schema) {
            AlteredValueRecorder.recordDefault(inFieldNamed: field.name)
        }
        return field.schema.defaultValue
    }

    /// Sets a field.
    ///
    /// - Throws: An error of the kind `data` if the schema has no such field, or if the value is invalid for the field.
    public mutating func put(_ name: String, _ value: Value) throws(ConnectError) {
        guard let field = schema.field(name) else {
            throw ConnectError(.data, "The schema \(schema) has no field '\(name)'.")
        }
        try field.schema.validate(value, field: name)
        values[field.index] = value
    }
}

/// A value and its schema. The schema is nil for schemaless data.
public struct SchemaAndValue: Hashable, Sendable {
    /// The schema of the value, or nil for schemaless data.
    public var schema: Schema?
    /// The value.
    public var value: Value

    /// Pairs a value with a schema, without validating the value.
    public init(_ schema: Schema?, _ value: Value) {
        self.schema = schema
        self.value = value
    }

    /// Pairs a struct with its own schema.
    public init(_ contents: Struct) { self.init(contents.schema, .struct(contents)) }

    /// A null value without a schema, such as the value of a tombstone.
    public static var null: SchemaAndValue { SchemaAndValue(nil, .null) }
}

extension Schema {
    /// Checks that `value` conforms to this schema, including its elements and fields.
    ///
    /// - Parameter field: the name of the field that holds the value, for the error message.
    /// - Throws: An error of the kind `data` that describes the first mismatch.
    public func validate(_ value: Value, field: String? = nil) throws(ConnectError) {
        func invalid(_ reason: String) -> ConnectError {
            ConnectError(
                .data, "The value\(field.map { " of the field '\($0)'" } ?? "") \(reason).")
        }
        if value.isNull {
            guard isOptional else { throw invalid("is null, but its schema is not optional") }
            return
        }
        guard value.kind == kind, value.logicalType?.schemaName == logicalType?.schemaName else {
            throw invalid("has the type \(value.typeName), but its schema is \(self)")
        }
        if case .array(let elements) = value {
            for element in elements { try valueSchema?.validate(element, field: field) }
        } else if case .map(let entries) = value {
            for entry in entries {
                try keySchema?.validate(entry.key, field: field)
                try valueSchema?.validate(entry.value, field: field)
            }
        } else if case .struct(let contents) = value {
            guard contents.schema == self else {
                throw invalid("is a struct with a different schema")
            }
            for field in fields
            where !contents.values[field.index].isNull || field.schema.defaultValue.isNull {
                try field.schema.validate(contents.values[field.index], field: field.name)
            }
        }
    }
}
