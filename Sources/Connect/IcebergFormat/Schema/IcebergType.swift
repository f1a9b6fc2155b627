package import TextFormats

/// The type of a column or of a nested field.
package indirect enum IcebergType: Hashable, Sendable {
    case boolean, int, long, float, double
    case decimal(precision: Int, scale: Int)
    case date, time, timestamp, timestamptz
    case string, uuid, binary
    case fixed(length: Int)
    case `struct`([IcebergField])
    case list(element: IcebergField)
    case map(key: IcebergField, value: IcebergField)
    /// A type whose values this module cannot write, such as `variant` or `timestamp_ns`, with its name.
    case unsupported(String)

    package static let decimalPrecisionMax = 38

    /// The fields of a struct, the element of a list, or the key and the value of a map.
    package var children: [IcebergField] {
        if case .struct(let fields) = self { return fields }
        if case .list(let element) = self { return [element] }
        if case .map(let key, let value) = self { return [key, value] }
        return []
    }

    /// True for every type but a struct, a list and a map.
    package var isPrimitive: Bool {
        switch self {
        case .struct, .list, .map: false
        case .boolean, .int, .long, .float, .double, .decimal, .date, .time, .timestamp,
            .timestamptz, .string, .uuid, .binary, .fixed, .unsupported:
            true
        }
    }

    /// Returns true if `wider` is another type to which every format version can promote this type.
    package func canBePromoted(to wider: IcebergType) -> Bool {
        if case .decimal(let precision, let scale) = self,
            case .decimal(let widerPrecision, scale) = wider
        {
            return precision < widerPrecision
        }
        return self == .int && wider == .long || self == .float && wider == .double
    }

    /// Returns the lowest number of bytes that can hold every decimal with `precision` digits.
    package static func decimalLength(precision: Int) -> Int {
        let limit = (0..<min(precision, decimalPrecisionMax)).reduce(Int128(1)) { power, _ in
            power * 10
        }
        return (limit - 1).minimalBytes.count
    }
}

extension IcebergType: CustomStringConvertible {
    /// The specification's name of the type, such as `long`, `decimal(9, 2)` or `struct`.
    package var description: String {
        switch self {
        case .boolean: "boolean"
        case .int: "int"
        case .long: "long"
        case .float: "float"
        case .double: "double"
        case .decimal(let precision, let scale): "decimal(\(precision), \(scale))"
        case .date: "date"
        case .time: "time"
        case .timestamp: "timestamp"
        case .timestamptz: "timestamptz"
        case .string: "string"
        case .uuid: "uuid"
        case .binary: "binary"
        case .fixed(let length): "fixed[\(length)]"
        case .struct: "struct"
        case .list: "list"
        case .map: "map"
        case .unsupported(let name): name
        }
    }
}

/// A column, a field of a struct, or the `element`, `key` or `value` of a collection (Java's `NestedField`).
package struct IcebergField: Hashable, Sendable {
    package var id: Int
    package var name: String
    package var type: IcebergType
    package var isRequired: Bool
    package var doc: String?
    /// The value of the field in files that were written before the field existed, in single-value JSON.
    package var initialDefault: JSONValue?
    /// The value that a writer must store if a record lacks the field, in single-value JSON.
    package var writeDefault: JSONValue?

    package init(
        id: Int, name: String, type: IcebergType, isRequired: Bool = false, doc: String? = nil
    ) {
        self.id = id
        self.name = name
        self.type = type
        self.isRequired = isRequired
        self.doc = doc
    }
}
