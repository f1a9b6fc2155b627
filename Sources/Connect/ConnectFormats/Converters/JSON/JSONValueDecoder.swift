internal import Bytes
internal import ConnectAPI
internal import TextFormats

/// The decoder of Connect values and schemas from parsed JSON. The JSON parser has already limited the nesting depth.
final class JSONValueDecoder {
    /// The maximum length of a JSON number in characters. Jackson has the same limit.
    private static let numberLengthMax = 1_000

    /// True if the user has chosen the schema, so that the schema selects the members to read.
    var ignoresOtherMembers = false
    private let nulls: NullReplacement
    private let exactness: Exactness
    private var expansion = ExpandedSize(encodedBytes: 0)

    init(nulls: NullReplacement, exactness: Exactness) {
        (self.nulls, self.exactness) = (nulls, exactness)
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
        case .number(let number): return try schemalessNumber(number)
        case .array(let elements): return .array(try elements.map(schemalessValue))
        case .object(let members):
            let entries = try members.map { member throws(ConnectError) in
                do throws(ConnectError) {
                    return MapEntry(member.name, try schemalessValue(from: member.value))
                } catch {
                    throw error.inField(String(member.name.prefix(100)))
                }
            }
            return .map(entries.mergingDuplicateKeys())
        }
    }

    private func decodeValue(from json: JSONValue, _ schema: Schema) throws(ConnectError) -> Value {
        if case .null = json {
            try expansion.add(.null, schema)
            let replacement = nulls.valueForReadNull(of: schema)
            if !replacement.isNull { return replacement }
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
            } else if !ignoresOtherMembers {
                try exactness.permitDropping(member)
            }
        }
        let values = try schema.fields.map { field throws(ConnectError) in
            if case .null = ordered[field.index], field.schema.isOptional {
                try expansion.add(.null, field.schema)
                return nulls.valueForNull(in: field, of: schema)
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

    /// Reads a number as an int64 or a float64. A number that neither type holds becomes a decimal.
    private func schemalessNumber(_ number: JSONNumber) throws(ConnectError) -> Value {
        let text = number.text
        if let integer = Int64(text) { return .int64(integer) }
        let kind: Schema.Kind = Self.isIntegral(number) ? .int64 : .float64
        guard exactness == .required, text.utf8.count <= Self.numberLengthMax else {
            return try decodeNumber(number, as: kind)
        }
        if kind == .float64, let double = Double(text), double.hasShortestText(text) {
            return .float64(double)
        }
        guard let decimal = BigDecimal(text) else { return try decodeNumber(number, as: kind) }
        try expansion.add(.decimal(decimal), nil)
        return .decimal(decimal)
    }

    private func decodeNumber(_ number: JSONNumber, as kind: Schema.Kind) throws(ConnectError)
        -> Value
    {
        let text = number.text
        guard text.utf8.count <= Self.numberLengthMax else {
            throw ConnectError(
                .data, "A JSON number has more than \(Self.numberLengthMax) characters.")
        }
        if let float = try exactness.floatingPoint(number, as: kind) { return float }
        guard let parsed = Int64(text).map(Value.int64) ?? BigDecimal(text).map(Value.decimal),
            let value = parsed.convertedNumber(to: kind)
        else { throw ConnectError(.data, "A JSON number is not a valid \(kind.rawValue).") }
        if !parsed.isSameNumber(as: value) { try exactness.permitAlteringNumber(as: kind) }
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

/// The rules that all converters apply to JSON data with a schema.
extension Exactness {
    /// Reads a number as a float32 or a float64. Returns nil for any other kind.
    func floatingPoint(_ number: JSONNumber, as kind: Schema.Kind) throws(ConnectError) -> Value? {
        if kind == .float64, let double = Double(number.text) {
            if !double.isDenoted(by: number.text) { try permitAlteringNumber(as: kind) }
            return .float64(double)
        }
        guard kind == .float32, let float = Float(number.text) else { return nil }
        if !float.isDenoted(by: number.text) { try permitAlteringNumber(as: kind) }
        return .float32(float)
    }

    fileprivate func permitAlteringNumber(as kind: Schema.Kind) throws(ConnectError) {
        try permitAlteration(
            "The type \(kind.rawValue) cannot hold a JSON number of the record exactly.",
            remedy: "Write the number as a decimal or a string.")
    }

    /// Throws unless the caller may ignore a member that has no field in the schema.
    func permitDropping(_ member: JSONValue.Member) throws(ConnectError) {
        if case .null = member.value { return }
        try permitAlteration(
            "The record's schema has no field for the JSON member '\(member.name.prefix(100))'.",
            remedy: "Add the field to the schema.")
    }
}
