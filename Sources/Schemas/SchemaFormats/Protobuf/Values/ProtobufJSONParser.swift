internal import Bytes
internal import TextFormats

/// A parser of proto3's JSON mapping. The parser accepts field names and JSON names, and rejects unknown names.
struct ProtobufJSONParser {
    let codec: ProtobufCodec
    private var types: ProtobufTypes { codec.types }

    func parseMessage(
        _ json: JSONValue, as message: ProtobufMessage, depth: Int = 0
    ) throws(PayloadError) -> ProtobufValue.Fields {
        try ProtobufWorkBudget.checkDepth(depth)
        if let type = WellKnownType(message) {
            guard let fields = try parseWellKnownType(json, as: type, message, depth: depth) else {
                throw PayloadError("\(json.text().prefix(80)) is not a valid \(message.fullName).")
            }
            return fields
        }
        guard let members = json.members else {
            throw PayloadError("\(message.fullName) must be a JSON object.")
        }
        var fields: ProtobufValue.Fields = [:]
        for member in members {
            guard let field = message.field(named: member.name) else {
                throw PayloadError(
                    "\(message.fullName) has no field \"\(member.name.prefix(80))\".")
            }
            let acceptsNull =
                field.typeName == "google.protobuf.Value"
                || field.typeName == "google.protobuf.NullValue"
            guard member.value != .null || (acceptsNull && field.label != .repeated) else {
                continue
            }
            fields[field.number] = try parseFieldValue(member.value, of: field, depth: depth)
        }
        return fields
    }

    private func parseFieldValue(_ json: JSONValue, of field: ProtobufField, depth: Int)
        throws(PayloadError)
        -> ProtobufValue
    {
        guard field.label == .repeated else {
            return try parseSingleValue(json, of: field, depth: depth)
        }
        var elements: [ProtobufValue] = []
        guard let entry = types.mapEntry(of: field) else {
            guard let array = json.array else {
                throw PayloadError("The field \(field.name) must be an array.")
            }
            for item in array {
                elements.append(try parseSingleValue(item, of: field, depth: depth))
            }
            return .list(elements)
        }
        guard let members = json.members else {
            throw PayloadError("The map \(field.name) must be a JSON object.")
        }
        for member in members {
            let key = try parseSingleValue(.string(member.name), of: entry.key, depth: depth)
            elements.append(
                .message([
                    1: key,
                    2: try parseSingleValue(member.value, of: entry.value, depth: depth + 1),
                ]))
        }
        return .list(elements)
    }

    private func parseSingleValue(_ json: JSONValue, of field: ProtobufField, depth: Int)
        throws(PayloadError) -> ProtobufValue
    {
        if let type = types.message(of: field) {
            return .message(try parseMessage(json, as: type, depth: depth + 1))
        }
        guard let value = parseScalar(json, of: field) else {
            throw PayloadError(
                "\(json.text().prefix(80)) is not a valid \(field.typeDescription) for the field \(field.name)."
            )
        }
        return value
    }

    private func parseScalar(_ json: JSONValue, of field: ProtobufField) -> ProtobufValue? {
        let number = json.number ?? json.string.flatMap(JSONNumber.init(text:))
        let special = json.string.flatMap {
            ["NaN": Double.nan, "Infinity": .infinity, "-Infinity": -.infinity][$0]
        }
        switch field.kind {
        case .bool: return (json.bool ?? json.string.flatMap(Bool.init)).map { .bool($0) }
        case .int32, .int64, .sint32, .sint64, .sfixed32, .sfixed64:
            return number?.int64.map { .int($0) }
        case .uint32, .uint64, .fixed32, .fixed64: return number?.uint64.map { .uint($0) }
        case .double: return (special ?? number?.double).map { .double($0) }
        case .float:
            if let special { return .float(Float(special)) }
            return number.flatMap { Float($0.text) }.flatMap { $0.isFinite ? .float($0) : nil }
        case .string: return json.string.map { .string($0) }
        case .bytes: return json.string.flatMap(Self.bytes(base64:)).map { .bytes($0) }
        case .enumeration:
            guard json != .null || field.typeName != "google.protobuf.NullValue" else {
                return .int(0)
            }
            let named = json.string.flatMap { types.enumeration(of: field)?.number(of: $0) }
            return (named.map(Int64.init) ?? number?.int64).map { .int($0) }
        case .message, .group: return nil
        }
    }

    /// Decodes text in the standard or the URL-safe Base64 alphabet, with or without padding.
    private static func bytes(base64 text: String) -> [UInt8]? {
        let urlSafe = String(
            text.prefix { $0 != "=" }.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
        return SharedBytes(base64URL: urlSafe)?.array
    }

    private func parseWellKnownType(
        _ json: JSONValue, as type: WellKnownType, _ message: ProtobufMessage, depth: Int
    ) throws(PayloadError) -> ProtobufValue.Fields? {
        switch type {
        case .timestamp: return json.string.flatMap(WellKnownType.parseTimestamp)
        case .duration: return json.string.flatMap(WellKnownType.parseDuration)
        case .transparent(let field):
            return [field.number: try parseFieldValue(json, of: field, depth: depth)]
        case .fieldMask:
            let paths = json.string?.split(separator: ",").map { path in
                ProtobufValue.string(
                    path.map { $0.isUppercase ? "_" + $0.lowercased() : String($0) }.joined())
            }
            return paths.map { [1: .list($0)] }
        case .value:
            let number: Int32 =
                switch json {
                case .null: 1
                case .number: 2
                case .string: 3
                case .bool: 4
                case .object: 5
                case .array: 6
                }
            guard let field = message.field(number: number) else { return nil }
            return [number: try parseFieldValue(json, of: field, depth: depth)]
        case .any: return try parseAnyMessage(json, depth: depth)
        }
    }

    private func parseAnyMessage(_ json: JSONValue, depth: Int) throws(PayloadError)
        -> ProtobufValue.Fields?
    {
        guard let url = json["@type"]?.string else { return json == .object([]) ? [:] : nil }
        guard let packed = types.message(named: url.split(separator: "/").suffix(1).joined()) else {
            return json["value"]?.string.flatMap(Self.bytes(base64:)).map {
                [1: .string(url), 2: .bytes($0)]
            }
        }
        let members = JSONValue.object((json.members ?? []).filter { $0.name != "@type" })
        let content = WellKnownType(packed) == nil ? members : json["value"] ?? .null
        let fields = try parseMessage(content, as: packed, depth: depth + 1)
        return [1: .string(url), 2: .bytes(try codec.encode(fields, as: packed, depth: depth + 1))]
    }
}
