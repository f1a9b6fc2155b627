internal import TextFormats

/// The encoder of Avro's JSON encoding, and of the similar notation for defaults.
struct AvroJSONEncoder {
    /// The maximum total size of the names in the output. A short payload can repeat a long field name many times.
    private static let nameBytesMax = 64 << 20

    private let types: [AvroType]
    private let labelsBranches: Bool
    private var nameBytes = 0
    /// Whether logical types appear in a human-readable form. The result is then not Avro's JSON encoding.
    var displaysLogicalTypes = false

    /// Creates an encoder. If `labelsBranches` is true, a non-null union value is wrapped as `{"type": value}`.
    init(types: [AvroType], labelsBranches: Bool = true) {
        self.types = types
        self.labelsBranches = labelsBranches
    }

    mutating func encodeValue(_ value: AvroValue, as id: AvroTypeID, depth: Int = 0)
        throws(PayloadError)
        -> JSONValue
    {
        guard depth <= AvroLimits.valueDepthMax else { throw .tooDeep }
        switch (types[id.index].kind, value) {
        case (.union(let branches), .union(let branch, let inner))
        where branches.indices.contains(branch):
            let contents = try encodeValue(inner, as: branches[branch], depth: depth + 1)
            guard labelsBranches, contents != .null else { return contents }
            return .object([
                .init(
                    name: try countingNameTowardsSizeLimit(types[branches[branch].index].label),
                    value: contents)
            ])
        case (.array(let items), .array(let elements)):
            var converted: [JSONValue] = []
            for element in elements {
                converted.append(try encodeValue(element, as: items, depth: depth + 1))
            }
            return .array(converted)
        case (.map(let values), .map(let entries)):
            var members: [JSONValue.Member] = []
            for entry in entries {
                members.append(
                    .init(
                        name: entry.key,
                        value: try encodeValue(entry.value, as: values, depth: depth + 1))
                )
            }
            return .object(members)
        case (.record(let fields), .record(let values)) where fields.count == values.count:
            var members: [JSONValue.Member] = []
            for index in fields.indices {
                let contents = try encodeValue(
                    values[index], as: fields[index].type, depth: depth + 1)
                members.append(
                    .init(
                        name: try countingNameTowardsSizeLimit(fields[index].name), value: contents)
                )
            }
            return .object(members)
        default: return try encodeScalar(value, as: id)
        }
    }

    private mutating func encodeScalar(_ value: AvroValue, as id: AvroTypeID) throws(PayloadError)
        -> JSONValue
    {
        if displaysLogicalTypes, let shown = types[id.index].logicalType?.displayValue(value) {
            return shown
        }
        // Java writes NaN and the infinities as strings.
        func encodeFloatingPoint(_ text: String) -> JSONValue {
            JSONNumber(text: text).map(JSONValue.number) ?? .string(text)
        }
        switch (types[id.index].kind, value) {
        case (.null, .null): return .null
        case (.boolean, .boolean(let flag)): return .bool(flag)
        case (.int, .int(let number)): return .integer(number)
        case (.long, .long(let number)): return .integer(number)
        case (.float, .float(let number)): return encodeFloatingPoint(number.javaText)
        case (.double, .double(let number)): return encodeFloatingPoint(number.javaText)
        case (.string, .string(let text)): return .string(text)
        case (.bytes, .bytes(let bytes)), (.fixed, .bytes(let bytes)):
            return .string(String(String.UnicodeScalarView(bytes.lazy.map { Unicode.Scalar($0) })))
        case (.enumeration(let symbols), .enumeration(let symbol))
        where symbols.indices.contains(symbol):
            return .string(try countingNameTowardsSizeLimit(symbols[symbol]))
        default: throw PayloadError(expected: types[id.index])
        }
    }

    private mutating func countingNameTowardsSizeLimit(_ name: String) throws(PayloadError)
        -> String
    {
        nameBytes += name.utf8.count
        guard nameBytes <= Self.nameBytesMax else {
            throw PayloadError(
                "The JSON form of the value is larger than \(Self.nameBytesMax) bytes.")
        }
        return name
    }
}
