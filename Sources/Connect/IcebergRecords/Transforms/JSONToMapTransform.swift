internal import ConnectAPI
internal import ConnectFormats
internal import TextFormats

/// The transform that parses a string value as a JSON object, and keeps nested objects as maps of strings. Objects
/// whose names vary therefore add no columns.
final class JSONToMapTransform: Transformation {
    private static let startsAtRoot = ConfigKey.boolean(
        "json.root", default: false,
        "Whether the whole object becomes one map in the field payload, instead of one field for each member."
    )
    static let plugin = Plugin(
        PluginDescriptor(
            icebergTransform: "JsonToMapTransform",
            "Parses a JSON string, and turns nested objects into maps of strings.", [startsAtRoot]),
        .transformation { JSONToMapTransform(startsAtRoot: $0[startsAtRoot]) })
    private static let mapSchema = Schema.map(keys: .string, values: .string).optional()
    private static let rootSchema = Schema.struct(["payload": mapSchema])
    private static let bigIntegerSchema = Schema.decimal(scale: 0).optional()
    private static let textListSchema = Schema.array(of: .optionalString).optional()

    private let startsAtRoot: Bool

    private init(startsAtRoot: Bool) { self.startsAtRoot = startsAtRoot }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard !record.value.value.isNull else { return record }
        let object = try Self.parseObject(record.value.value)
        var result = record
        if startsAtRoot {
            result.value = SchemaAndValue(
                Struct(Self.rootSchema, values: [try Self.value(of: object, as: Self.mapSchema)]))
            return result
        }
        var builder = SchemaBuilder(.struct)
        var values: [Value] = []
        // As in Jackson, the last of several members with the same name wins.
        let members = object.members ?? []
        let lastIndexes = Dictionary(members.enumerated().map { (ExactName($1.name), $0) }) { $1 }
        for (index, member) in members.enumerated()
        where lastIndexes[ExactName(member.name)] == index {
            guard let schema = Self.schema(of: member.value) else { continue }
            builder.addField(member.name, schema)
            values.append(try Self.value(of: member.value, as: schema))
        }
        result.value = SchemaAndValue(Struct(builder.build(), values: values))
        return result
    }

    private static func parseObject(_ value: Value) throws(ConnectError) -> JSONValue {
        guard let text = value.string else {
            throw ConnectError(
                .data,
                "JsonToMapTransform needs a string, but the value has the type \(value.typeName).",
                remedy: "Set value.converter to StringConverter.")
        }
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch {
            throw ConnectError(.data, "The record's value is \(error).")
        }
        guard json.members != nil else {
            throw ConnectError(.data, "The record's value is not a JSON object.")
        }
        return json
    }

    /// Returns nil for null, an empty object and an empty array, which become no field.
    private static func schema(of json: JSONValue) -> Schema? {
        switch json {
        case .null: return nil
        case .bool: return .optionalBoolean
        case .string: return .optionalString
        case .number(let number):
            if Int32(number.text) != nil { return .optionalInt32 }
            if Int64(number.text) != nil { return .optionalInt64 }
            return number.text.utf8.contains(where: ".eE".utf8.contains)
                ? .optionalFloat64 : bigIntegerSchema
        case .object(let members): return members.isEmpty ? nil : mapSchema
        case .array(let elements):
            if elements.isEmpty { return nil }
            if elements.allSatisfy({ $0.members != nil }) {
                return .array(of: mapSchema).optional()
            }
            let types = Set(elements.map(schema(of:)))
            let common = types.count == 1 ? types.first ?? nil : nil
            guard elements.allSatisfy({ $0.array != nil }) else {
                return .array(of: common ?? .optionalString).optional()
            }
            return types == [nil] ? nil : .array(of: common ?? textListSchema).optional()
        }
    }

    private static func value(of json: JSONValue, as schema: Schema) throws(ConnectError) -> Value {
        func text(_ json: JSONValue) -> Value { .string(json.string ?? json.text()) }
        if schema.kind == .string { return text(json) }
        switch json {
        case .null, .string: return text(json)
        case .bool(let flag): return .boolean(flag)
        case .object(let members):
            return .map(members.map { MapEntry($0.name, text($0.value)) }.mergingDuplicateKeys())
        case .array(let elements):
            return .array(
                try elements.map { element throws(ConnectError) in
                    try value(of: element, as: schema.valueSchema ?? .optionalString)
                })
        case .number(let number):
            if schema.kind == .int32, let small = Int32(number.text) { return .int32(small) }
            if schema.kind == .int64, let large = Int64(number.text) { return .int64(large) }
            let converted =
                schema.kind == .float64
                ? number.double.map(Value.float64) : BigDecimal(number.text).map(Value.decimal)
            guard let converted else { throw ConnectError(.data, "A JSON number is out of range.") }
            return converted
        }
    }
}
