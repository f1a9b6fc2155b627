/// A value of an Avro type. The value contains no names, so only its schema gives it a meaning.
public enum AvroValue: Hashable, Sendable {
    /// The only value of the type `null`.
    case null
    /// A Boolean.
    case boolean(Bool)
    /// A 32-bit integer.
    case int(Int32)
    /// A 64-bit integer.
    case long(Int64)
    /// A 32-bit floating-point number.
    case float(Float)
    /// A 64-bit floating-point number.
    case double(Double)
    /// A value of the type `bytes` or of a fixed type.
    case bytes([UInt8])
    /// A string.
    case string(String)
    /// The elements of an array.
    case array([AvroValue])
    /// The entries of a map, in the order of their encoding.
    case map([Entry])
    /// The values of all fields, in the order of the schema.
    case record([AvroValue])
    /// The position of a symbol.
    case enumeration(Int)
    /// The position of a branch, and a value of that branch.
    indirect case union(Int, AvroValue)

    /// A key and its value in a map.
    public struct Entry: Hashable, Sendable {
        /// The key of the entry.
        public var key: String
        /// The value of the entry.
        public var value: AvroValue

        /// Creates an entry.
        public init(key: String, value: AvroValue) {
            self.key = key
            self.value = value
        }
    }
}

/// The limits that bound the time, the memory and the stack that any input can use.
public enum AvroLimits {
    /// The maximum nesting of the JSON text of a schema. An optional field with a record type takes four levels.
    public static let schemaDepthMax = 256
    /// The maximum nesting of a value. Each record, array, map and union is one level.
    public static let valueDepthMax = 128
    /// The maximum length in bytes of a full name.
    public static let nameBytesMax = 1_024
    /// The maximum number of aliases of one type or field.
    public static let aliasesMax = 256
    /// The maximum number of types in a schema and its references. Each alias of a branch of a union also counts as a
    /// type, because the union has an index of these aliases.
    public static let typesMax = 250_000

    /// Returns the maximum number of values to which all defaults of a schema of `size` bytes may expand. Clients cache
    /// many parsed schemas, so this limit is lower than the limit for a record.
    public static func defaultValuesMax(schemaBytes size: Int) -> Int { 20_000 + size }

    /// Returns the maximum number of values that an input of `size` bytes may decode to. An explicit limit is needed
    /// because nulls, empty records and defaults occupy no bytes in the input.
    public static func valuesMax(inputBytes size: Int) -> Int { 250_000 + 8 * size }
}

/// A limit on the number of values that one decoding or resolution may create.
struct AvroValueBudget {
    private(set) var remaining: Int

    init(inputBytes: Int) { remaining = AvroLimits.valuesMax(inputBytes: inputBytes) }

    init(schemaBytes: Int) { remaining = AvroLimits.defaultValuesMax(schemaBytes: schemaBytes) }

    mutating func charge(_ count: Int = 1, depth: Int) throws(PayloadError) {
        guard depth <= AvroLimits.valueDepthMax else { throw .tooDeep }
        guard count <= remaining else {
            remaining = 0
            throw PayloadError("The Avro data expands to too many values for its size in bytes.")
        }
        if SchemaCancellation.isCancelled(spending: count, of: remaining) {
            remaining = 0
            throw PayloadError(SchemaCancellation.message)
        }
        remaining -= count
    }
}

extension PayloadError {
    static let tooDeep = PayloadError(
        "The value is nested more than \(AvroLimits.valueDepthMax) levels deep.")

    init(expected type: AvroType) { self.init("The value is not a valid \(type.label).") }
}
