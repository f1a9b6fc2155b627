internal import SchemaFormats

/// A converter between a `Datum` and a Protobuf message. A property may have a field's name or its JSON name.
struct ProtobufMapping {
    let types: ProtobufTypes

    // MARK: To Protobuf

    func messageFields(_ datum: Datum, as message: ProtobufMessage) throws(PayloadError)
        -> ProtobufValue.Fields
    {
        guard case .object(let members) = datum else {
            if let fields = ProtobufLogicalType(rawValue: message.fullName)?.fields(for: datum) {
                return fields
            }
            throw PayloadError("The value is not a valid \(message.fullName).")
        }
        var fields: ProtobufValue.Fields = [:]
        for (name, member) in members.sorted(by: { $0.key < $1.key }) {
            if case .null = member { continue }
            do throws(PayloadError) {
                guard let field = message.field(named: name) else {
                    throw PayloadError("The message \(message.fullName) has no such field.")
                }
                fields[field.number] =
                    field.label == .repeated
                    ? try repeatedValue(member, of: field) : try singleValue(member, of: field)
            } catch {
                throw error.inside(name)
            }
        }
        return fields
    }

    private func repeatedValue(_ datum: Datum, of field: ProtobufField) throws(PayloadError)
        -> ProtobufValue
    {
        switch (datum, types.mapEntry(of: field)) {
        case (.object(let members), let entry?):
            // The keys are sorted so that equal values have equal bytes, as partitioning and joins require.
            return .list(
                try members.sorted { $0.key < $1.key }.map { text, member throws(PayloadError) in
                    let key: Datum =
                        entry.key.kind == .string
                        ? .string(text)
                        : Int128(text).map(Datum.integer) ?? Bool(text).map(Datum.bool) ?? .null
                    return .message([
                        1: try singleValue(key, of: entry.key),
                        2: try singleValue(member, of: entry.value),
                    ])
                })
        case (.array(let elements), _):
            return .list(
                try elements.map { element throws(PayloadError) in
                    try singleValue(element, of: field)
                })
        case (.bytes(let bytes), _):
            return try repeatedValue(.array(bytes.map { .integer(Int128($0)) }), of: field)
        default:
            throw PayloadError(
                "The Protobuf field is repeated, but the value is not an array or a dictionary.")
        }
    }

    private func singleValue(_ datum: Datum, of field: ProtobufField) throws(PayloadError)
        -> ProtobufValue
    {
        if let message = types.message(of: field) {
            return .message(try messageFields(datum, as: message))
        }
        let value: ProtobufValue? =
            switch (ProtobufValue.zero(of: field.kind), datum) {
            case (.bool, .bool(let flag)): .bool(flag)
            case (.string, _): datum.text.map { .string($0) }
            case (.int, .string(let name)):
                types.enumeration(of: field)?.number(of: name).map { .int(Int64($0)) }
            case (.int, _): datum.integer(as: Int64.self).map { .int($0) }
            case (.uint, _): datum.integer(as: UInt64.self).map { .uint($0) }
            case (.float, _): datum.double.map { .float(Float($0)) }
            case (.double, _): datum.double.map { .double($0) }
            case (.bytes, _): datum.bytes.map { .bytes($0) }
            default: nil
            }
        guard let value else {
            throw PayloadError("The value is not a valid \(field.typeName ?? "\(field.kind)").")
        }
        return value
    }

    // MARK: From Protobuf

    /// The number of fields that decoding may still create. The limit is necessary because an empty nested message
    /// occupies only two bytes but expands to a value for each of its fields.
    private var budget: Int

    init(types: ProtobufTypes, payloadSize: Int = 0) {
        self.types = types
        budget = 250_000 + 8 * payloadSize
    }

    /// Converts decoded fields to a `Datum`. Fields are matched by number, so they may have been decoded with another
    /// version of the message.
    mutating func makeDatum(_ fields: ProtobufValue.Fields, as message: ProtobufMessage)
        throws(PayloadError) -> Datum
    {
        budget -= message.fields.count
        guard budget >= 0 else {
            throw PayloadError(
                "The Protobuf message expands to too many fields for the size of its payload.")
        }
        var members: [String: Datum] = [:]
        for field in message.fields {
            let value = fields[field.number]
            var member: Datum?
            if field.label == .repeated {
                member = try makeCollectionDatum(value?.elements ?? [], of: field)
            } else if let value = value?.elements.last
                ?? (field.hasPresence ? nil : .zero(of: field.kind))
            {
                member = try makeDatum(value, of: field)
            }
            members[field.jsonName] = member
            members[field.name] = member
        }
        let logicalType = ProtobufLogicalType(rawValue: message.fullName)
        return logicalType?.makeDatum(fields, message: .object(members)) ?? .object(members)
    }

    private mutating func makeCollectionDatum(_ elements: [ProtobufValue], of field: ProtobufField)
        throws(PayloadError) -> Datum
    {
        guard let entry = types.mapEntry(of: field) else {
            var converted: [Datum] = []
            for element in elements { converted.append(try makeDatum(element, of: field)) }
            return .array(converted)
        }
        var members: [String: Datum] = [:]
        for fields in elements.map(\.fields) {
            let key =
                switch try makeDatum(fields[1] ?? .zero(of: entry.key.kind), of: entry.key) {
                case .string(let text): text
                case .integer(let number): String(number)
                case .bool(let flag): String(flag)
                default: throw PayloadError("A key of the map \(field.name) has an invalid type.")
                }
            members[key] = try makeDatum(fields[2] ?? .zero(of: entry.value.kind), of: entry.value)
        }
        return .object(members)
    }

    private mutating func makeDatum(_ value: ProtobufValue, of field: ProtobufField)
        throws(PayloadError) -> Datum
    {
        switch value {
        case .bool(let flag):
            return field.kind == .bool ? .bool(flag) : makeDatum(integer: flag ? 1 : 0, of: field)
        case .int(let number): return makeDatum(integer: Int128(number), of: field)
        case .uint(let number): return makeDatum(integer: Int128(number), of: field)
        case .float(let number): return .double(Double(number))
        case .double(let number): return .double(number)
        case .string(let text):
            return field.kind == .bytes ? .bytes(Array(text.utf8)) : .string(text)
        case .bytes(let bytes):
            return field.kind == .string
                ? .string(String(decoding: bytes, as: UTF8.self)) : .bytes(bytes)
        case .message, .list:
            guard let message = types.message(of: field) else {
                throw PayloadError(
                    "The field \(field.name) was written as a message, but the reader's schema has another type."
                )
            }
            return try makeDatum(value.fields, as: message)
        }
    }

    private func makeDatum(integer number: Int128, of field: ProtobufField) -> Datum {
        if field.kind == .bool { return .bool(number != 0) }
        let name = Int32(exactly: number).flatMap { types.enumeration(of: field)?.name(of: $0) }
        return name.map { .either(text: $0, other: .integer(number)) } ?? .integer(number)
    }
}
