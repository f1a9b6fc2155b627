internal import TextFormats

/// A generator of example records in Protobuf's JSON mapping. No value is zero, so that every field appears in the
/// encoding.
struct ProtobufSampleGenerator {
    private static let depthMax = 3
    private static let fieldsMax = 8

    let types: ProtobufTypes

    /// Returns a message in which `fields` and the required fields are set. This method sets only one field of each
    /// oneof.
    func sampleMessage(_ message: ProtobufMessage, with fields: [ProtobufField], depth: Int = 0)
        -> JSONValue
    {
        var (numbers, oneofs): (Set<Int32>, Set<Int>) = ([], [])
        let chosen = (fields + message.requiredFields.prefix(Self.fieldsMax)).filter { field in
            numbers.insert(field.number).inserted
                && field.oneof.map { oneofs.insert($0).inserted } != false
        }
        return .object(
            chosen.map { .init(name: $0.jsonName, value: sampleFieldValue(of: $0, depth: depth)) })
    }

    private func sampleFieldValue(of field: ProtobufField, depth: Int) -> JSONValue {
        guard let entry = types.mapEntry(of: field) else {
            return field.label == .repeated
                ? .array([sampleSingleValue(of: field, depth: depth)])
                : sampleSingleValue(of: field, depth: depth)
        }
        let key = sampleSingleValue(of: entry.key, depth: depth)
        return .object([
            .init(
                name: key.string ?? key.text(),
                value: sampleSingleValue(of: entry.value, depth: depth))
        ])
    }

    private func sampleSingleValue(of field: ProtobufField, depth: Int) -> JSONValue {
        switch field.kind {
        case .bool: .bool(true)
        case .string: .string("example")
        case .bytes: .string("/w==")
        case .enumeration: .string(types.enumeration(of: field)?.constants.last?.name ?? "")
        case .int32, .int64, .uint32, .uint64, .sint32, .sint64, .fixed32, .fixed64, .sfixed32,
            .sfixed64, .float, .double:
            .integer(7)
        case .message, .group:
            types.message(of: field).map { sampleNestedMessage($0, depth: depth + 1) } ?? .null
        }
    }

    private func sampleNestedMessage(_ type: ProtobufMessage, depth: Int) -> JSONValue {
        guard depth < Self.depthMax else { return .object([]) }
        return switch WellKnownType(type) {
        case nil:
            sampleMessage(type, with: Array(type.fields.prefix(depth == 1 ? 1 : 0)), depth: depth)
        case .timestamp: .string("2026-01-01T00:00:00Z")
        case .duration: .string("7s")
        case .fieldMask, .value: .string("example")
        case .any: .object([])
        case .transparent(let field): sampleFieldValue(of: field, depth: depth)
        }
    }
}
