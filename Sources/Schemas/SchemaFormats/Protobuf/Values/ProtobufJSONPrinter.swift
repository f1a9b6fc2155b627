internal import Bytes
internal import TextFormats

/// A printer of messages in proto3's JSON mapping. An unset field that has no presence tracking shows its default.
struct ProtobufJSONPrinter {
    var codec: ProtobufCodec
    /// Whether Confluent's decimals appear as numbers. The result is then not proto3's JSON mapping.
    var displaysDecimals = false
    private var types: ProtobufTypes { codec.types }

    mutating func printMessage(
        _ fields: ProtobufValue.Fields, as message: ProtobufMessage, depth: Int = 0
    ) throws(PayloadError) -> JSONValue {
        try ProtobufWorkBudget.checkDepth(depth)
        if displaysDecimals, message.fullName == "confluent.type.Decimal",
            let number = Self.decimalNumber(fields)
        {
            return .number(number)
        }
        if let type = WellKnownType(message) {
            return try printWellKnownType(fields, as: type, message, depth: depth)
        }
        try codec.budget.spend(message.fields.count)
        var members: [JSONValue.Member] = []
        for field in message.fields where fields[field.number] != nil || !field.hasPresence {
            // Charge 32 bytes in addition to the name, because every JSON member has a fixed memory overhead.
            try codec.budget.spend(field.jsonName.utf8.count + 32)
            members.append(
                .init(
                    name: field.jsonName,
                    value: try printField(fields[field.number], of: field, depth: depth)))
        }
        return .object(members)
    }

    /// Returns the number in a `confluent.type.Decimal` message, or nil if `DecimalText` cannot format it.
    private static func decimalNumber(_ fields: ProtobufValue.Fields) -> JSONNumber? {
        guard case .bytes(let bytes) = fields[1] ?? .bytes([]),
            case .int(let scale) = fields[3] ?? .int(0)
        else { return nil }
        return DecimalText.text(unscaled: bytes, scale: Int(scale)).flatMap(JSONNumber.init(text:))
    }

    private mutating func printField(
        _ value: ProtobufValue?, of field: ProtobufField, depth: Int
    ) throws(PayloadError) -> JSONValue {
        guard field.label == .repeated else {
            return try printSingleValue(value ?? .zero(of: field.kind), of: field, depth: depth)
        }
        guard let entry = types.mapEntry(of: field) else {
            var elements: [JSONValue] = []
            for item in value?.elements ?? [] {
                elements.append(try printSingleValue(item, of: field, depth: depth))
            }
            return .array(elements)
        }
        var members: [JSONValue.Member] = []
        var seen: Set<[UInt8]> = []
        // If a map has several entries with the same key, the last entry takes precedence.
        for item in (value?.elements ?? []).reversed() {
            let key = try printField(item.fields[1], of: entry.key, depth: depth)
            let name = key.string ?? key.text()
            guard seen.insert(Array(name.utf8)).inserted else { continue }
            members.append(
                .init(
                    name: name,
                    value: try printField(item.fields[2], of: entry.value, depth: depth + 1)))
        }
        return .object(members.reversed())
    }

    private mutating func printSingleValue(
        _ value: ProtobufValue, of field: ProtobufField, depth: Int
    ) throws(PayloadError) -> JSONValue {
        let is64Bit = [.int64, .uint64, .sint64, .fixed64, .sfixed64].contains(field.kind)
        switch value {
        case .bool(let value): return .bool(value)
        case .int(let number):
            guard field.typeName != "google.protobuf.NullValue" else { return .null }
            if let name = types.enumeration(of: field)?.name(of: Int32(truncatingIfNeeded: number))
            {
                try codec.budget.spend(name.utf8.count)
                return .string(name)
            }
            return is64Bit ? .string("\(number)") : .integer(number)
        case .uint(let number): return is64Bit ? .string("\(number)") : .integer(number)
        case .float(let number): return Self.printFloatingPoint(Double(number), text: "\(number)")
        case .double(let number): return Self.printFloatingPoint(number, text: "\(number)")
        case .string(let text): return .string(text)
        case .bytes(let bytes): return .string(SharedBytes(bytes).base64)
        case .message, .list:
            guard let type = types.message(of: field) else { return .null }
            return try printMessage(value.fields, as: type, depth: depth + 1)
        }
    }

    private static func printFloatingPoint(_ number: Double, text: String) -> JSONValue {
        JSONNumber(text: text).map(JSONValue.number)
            ?? .string(number.isNaN ? "NaN" : number < 0 ? "-Infinity" : "Infinity")
    }

    private mutating func printWellKnownType(
        _ fields: ProtobufValue.Fields, as type: WellKnownType, _ message: ProtobufMessage,
        depth: Int
    ) throws(PayloadError) -> JSONValue {
        switch type {
        case .timestamp: return .string(try WellKnownType.timestampText(fields))
        case .duration: return .string(try WellKnownType.durationText(fields))
        case .transparent(let field):
            return try printField(fields[field.number], of: field, depth: depth)
        case .fieldMask:
            let paths = (fields[1]?.elements ?? []).compactMap {
                if case .string(let path) = $0 { path } else { nil }
            }
            for path in paths { try codec.budget.spend(comparing: path) }
            return .string(paths.map(ProtobufField.camelCase).joined(separator: ","))
        case .value:
            guard let number = fields.keys.min(), let field = message.field(number: number) else {
                return .null
            }
            return try printField(fields[number], of: field, depth: depth)
        case .any: return try printAnyMessage(fields, depth: depth)
        }
    }

    /// Returns the JSON form of an `Any` message. A packed message of an unknown type is printed in Base64.
    private mutating func printAnyMessage(_ fields: ProtobufValue.Fields, depth: Int)
        throws(PayloadError)
        -> JSONValue
    {
        guard case .string(let url) = fields[1] else { return .object([]) }
        try codec.budget.spend(comparing: url)
        let typeMember = JSONValue.Member(name: "@type", value: .string(url))
        let bytes: [UInt8] = if case .bytes(let bytes) = fields[2] { bytes } else { [] }
        guard let packed = types.message(named: url.split(separator: "/").suffix(1).joined()) else {
            return .object([
                typeMember, .init(name: "value", value: .string(SharedBytes(bytes).base64)),
            ])
        }
        let content = try printMessage(
            try codec.decode(bytes[...], as: packed, depth: depth + 1), as: packed, depth: depth + 1
        )
        let members =
            WellKnownType(packed) == nil
            ? content.members ?? [] : [.init(name: "value", value: content)]
        return .object([typeMember] + members)
    }
}
