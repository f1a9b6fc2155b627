internal import Bytes
internal import ConnectAPI
internal import TextFormats

/// The decoder of Connect values and schemas from parsed JSON. The JSON parser has already limited the nesting depth.
final class JSONValueDecoder {
    /// The maximum length of a JSON number in characters. Jackson has the same limit.
    private static let numberLengthMax = 1_000
    /// The number of significant digits that identifies each `Double`.
    private static let doubleDigitsMax = 17

    private let replacesNull: Bool
    private let isExact: Bool
    private var expansion = ExpandedSize(encodedBytes: 0)

    init(replacesNull: Bool, isExact: Bool) {
        (self.replacesNull, self.isExact) = (replacesNull, isExact)
    }

    /// Resets the limit on the expanded size of a record. Call this method before decoding each record.
    func beginRecord(size: Int) { expansion = ExpandedSize(encodedBytes: size) }

    func decodeSchemaAndValue(from json: JSONValue, _ schema: Schema?) throws(ConnectError)
        -> SchemaAndValue
    {
        guard let schema else { return SchemaAndValue(nil, try schemalessValue(from: json)) }
        return SchemaAndValue(schema, try decodeValue(from: json, schema))
    }

    private func schemalessValue(from json: JSONValue) throws(ConnectError) -> Value {
        switch json {
        case .null: return .null
        case .bool(let flag): return .boolean(flag)
        case .string(let text): return .string(text)
        case .number(let number):
            if Self.isIntegral(number) { return try decodeNumber(number, as: .int64) }
            if isExact, Self.exceedsDoublePrecision(number) { throw Self.inexactError(.float64) }
            return try decodeNumber(number, as: .float64)
        case .array(let elements): return .array(try elements.map(schemalessValue))
        case .object(let members):
            let entries = try members.map { member throws(ConnectError) in
                MapEntry(member.name, try schemalessValue(from: member.value))
            }
            return .map(entries.mergingDuplicateKeys())
        }
    }

    private func decodeValue(from json: JSONValue, _ schema: Schema) throws(ConnectError) -> Value {
        if case .null = json {
            try expansion.add(.null, schema)
            if replacesNull, !schema.defaultValue.isNull { return schema.defaultValue }
            guard schema.isOptional else {
                throw ConnectError(
                    .data, "A value is null or missing, but its schema \(schema) is required.")
            }
            return .null
        }
        if let type = schema.logicalType {
            guard let value = Self.logicalValue(from: json, type) else {
                throw Self.schemaMismatchError(schema)
            }
            try expansion.add(value, schema)
            return value
        }
        switch (json, schema.kind) {
        case (.bool(let flag), .boolean): return .boolean(flag)
        case (.string(let text), .string): return .string(text)
        case (.number(let number), let kind): return try decodeNumber(number, as: kind)
        case (.string(let text), .bytes):
            guard let bytes = SharedBytes(base64: text) else {
                throw Self.schemaMismatchError(schema)
            }
            return .bytes(bytes.array)
        case (.string(let text), .float32), (.string(let text), .float64):
            guard ["NaN", "Infinity", "-Infinity"].contains(text), let number = Double(text) else {
                throw Self.schemaMismatchError(schema)
            }
            return schema.kind == .float32 ? .float32(Float(number)) : .float64(number)
        case (.array(let elements), .array):
            return .array(
                try elements.map { element throws(ConnectError) in
                    try decodeSchemaAndValue(from: element, schema.valueSchema).value
                })
        case (_, .map): return .map(try decodeMapEntries(from: json, schema).mergingDuplicateKeys())
        case (.object(let members), .struct):
            return .struct(try decodeStruct(from: members, schema))
        default: throw Self.schemaMismatchError(schema)
        }
    }

    private func decodeMapEntries(from json: JSONValue, _ schema: Schema) throws(ConnectError)
        -> [MapEntry]
    {
        let pairs =
            schema.keySchema?.kind == .string
            ? json.members?.map { [.string($0.name), $0.value] }
            : json.array?.map { $0.array ?? [] }
        guard let pairs, pairs.allSatisfy({ $0.count == 2 }) else {
            throw Self.schemaMismatchError(schema)
        }
        return try pairs.map { pair throws(ConnectError) in
            MapEntry(
                key: try decodeSchemaAndValue(from: pair[0], schema.keySchema).value,
                value: try decodeSchemaAndValue(from: pair[1], schema.valueSchema).value)
        }
    }

    private func decodeStruct(from members: [JSONValue.Member], _ schema: Schema)
        throws(ConnectError)
        -> Struct
    {
        try expansion.add(fieldsOf: schema)
        var ordered = [JSONValue](repeating: .null, count: schema.fields.count)
        for (position, member) in members.enumerated() {
            // JSON members usually have the same order as the fields, so a lookup by name is rarely needed.
            let isInOrder = position < ordered.count && schema.fields[position].name == member.name
            if let index = isInOrder ? position : schema.field(member.name)?.index {
                ordered[index] = member.value
            }
        }
        let values = try schema.fields.map { field throws(ConnectError) in
            if replacesNull, case .null = ordered[field.index] {
                NullReplacementRecorder.recordReplacement(in: field, of: schema)
            }
            do throws(ConnectError) {
                return try decodeValue(from: ordered[field.index], field.schema)
            } catch {
                throw error.inField(field.name)
            }
        }
        return Struct(schema, values: values)
    }

    private static func logicalValue(from json: JSONValue, _ type: LogicalType) -> Value? {
        let text = json.number?.text ?? ""
        switch type {
        case .date: return Int32(text).map(Value.date)
        case .time: return Int32(text).flatMap { (0...86_400_000).contains($0) ? .time($0) : nil }
        case .timestamp: return Int64(text).map(Value.timestamp)
        case .decimal(let scale):
            guard let base64 = json.string else { return BigDecimal(text).map(Value.decimal) }
            return SharedBytes(base64: base64).flatMap {
                BigDecimal(unscaledBytes: $0.array, scale: scale)
            }
            .map(Value.decimal)
        }
    }

    private func decodeNumber(_ number: JSONNumber, as kind: Schema.Kind) throws(ConnectError)
        -> Value
    {
        let value = try Self.convertNumber(number, as: kind)
        guard isExact else { return value }
        let fits =
            switch value {
            case .float32(let float): float.isFinite
            case .float64(let double): double.isFinite
            default:
                value.integer == Int64(number.text)
                    ?? BigDecimal(number.text)?.rescaled(to: 0)?.unscaledInt64
            }
        guard fits else { throw Self.inexactError(kind) }
        return value
    }

    private static func exceedsDoublePrecision(_ number: JSONNumber) -> Bool {
        guard number.text.utf8.count > doubleDigitsMax else { return false }
        let zero = UInt8(ascii: "0")
        let digits: [UInt8] = number.text.utf8.prefix { $0 | 0x20 != UInt8(ascii: "e") }.filter {
            $0 >= zero
        }
        return digits.drop { $0 == zero }.dropFirst(doubleDigitsMax).contains { $0 != zero }
    }

    private static func inexactError(_ kind: Schema.Kind) -> ConnectError {
        ConnectError(
            .data, "The type \(kind.rawValue) cannot hold a JSON number of the record exactly.",
            remedy:
                "Write the number as a string. To accept an altered number, set exact.values=false on the converter."
        )
    }

    /// Converts a number as Kafka does, which drops a fraction and wraps an integer that is too large.
    private static func convertNumber(_ number: JSONNumber, as kind: Schema.Kind)
        throws(ConnectError)
        -> Value
    {
        let text = number.text
        guard text.utf8.count <= numberLengthMax else {
            throw ConnectError(.data, "A JSON number has more than \(numberLengthMax) characters.")
        }
        let value =
            kind == .float64
            ? Double(text).map(Value.float64)
            : kind == .float32
                ? Float(text).map(Value.float32)
                : (Int64(text).map(Value.int64) ?? BigDecimal(text).map(Value.decimal))?
                    .convertedNumber(to: kind)
        guard let value else {
            throw ConnectError(.data, "A JSON number is not a valid \(kind.rawValue).")
        }
        return value
    }

    private static func isIntegral(_ number: JSONNumber) -> Bool {
        !number.text.utf8.contains { $0 == UInt8(ascii: ".") || $0 | 0x20 == UInt8(ascii: "e") }
    }

    private static func schemaMismatchError(_ schema: Schema) -> ConnectError {
        ConnectError(.data, "The JSON value is not a valid \(schema).")
    }
}

extension JSONValueDecoder {
    func schema(from json: JSONValue) throws(ConnectError) -> Schema {
        guard let kind = Schema.Kind.allCases.first(where: { $0.jsonName == json["type"]?.string })
        else {
            throw ConnectError(.data, "A schema has a missing or unknown \"type\".")
        }
        var builder = SchemaBuilder(
            kind, name: json["name"]?.string,
            version: json["version"]?.number.flatMap { Int32($0.text) },
            isOptional: json["optional"]?.bool == true)
        builder.doc = json["doc"]?.string
        if kind == .array { builder.valueSchema = try schema(from: json["items"] ?? .null) }
        if kind == .map {
            builder.keySchema = try schema(from: json["keys"] ?? .null)
            builder.valueSchema = try schema(from: json["values"] ?? .null)
        }
        if kind == .struct { try addFields(json["fields"]?.array, to: &builder) }
        for member in json["parameters"]?.members ?? [] {
            guard let text = member.value.string else {
                throw ConnectError(.data, "A schema parameter is not a string.")
            }
            builder.parameters.append(Schema.Parameter(member.name, text))
        }
        guard let defaultJSON = json["default"] else { return builder.build() }
        builder.defaultValue = try decodeValue(from: defaultJSON, builder.build())
        return builder.build()
    }

    private func addFields(_ fields: [JSONValue]?, to builder: inout SchemaBuilder)
        throws(ConnectError)
    {
        guard let fields else {
            throw ConnectError(
                .data, "A struct schema lacks the member \"fields\", which must be an array.")
        }
        var names: Set<String> = []
        for field in fields {
            guard let name = field["field"]?.string, !name.isEmpty, names.insert(name).inserted
            else {
                throw ConnectError(
                    .data, "A field of a struct schema has a missing or repeated name.")
            }
            builder.addField(name, try schema(from: field))
        }
    }
}
