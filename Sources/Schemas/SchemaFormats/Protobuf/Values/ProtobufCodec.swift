internal import Bytes

/// A limit on the work for one payload. Default values and long field names can make a small payload expensive.
struct ProtobufWorkBudget {
    private var remaining: Int
    private var normalization = UnicodeNormalizationBudget()

    init(payloadSize: Int) { remaining = (8 << 20) + 64 * payloadSize }

    /// Charges `cost` steps or bytes of output, and throws if the budget is exhausted.
    mutating func spend(_ cost: Int) throws(PayloadError) {
        if SchemaCancellation.isCancelled(spending: cost, of: remaining) {
            throw PayloadError(SchemaCancellation.message)
        }
        remaining -= cost
        guard remaining >= 0 else {
            throw PayloadError(
                "The decoded Protobuf message expands to more than the size limit for its payload.")
        }
    }

    /// Charges the cost of comparing or splitting a non-ASCII string from the payload.
    mutating func spend(comparing text: String) throws(PayloadError) {
        guard normalization.charge(text) else {
            throw PayloadError("A type URL or a field mask has too many combining marks.")
        }
    }

    static func checkDepth(_ depth: Int) throws(PayloadError) {
        guard depth <= ProtobufWireReader.depthMax else {
            throw PayloadError(
                "Protobuf messages are nested more than \(ProtobufWireReader.depthMax) levels deep."
            )
        }
    }
}

/// A converter between Protobuf's binary encoding and `ProtobufValue`.
///
/// As in the official libraries, the decoder skips unknown fields and fields with another wire type, and merges
/// repeated occurrences of a message field.
struct ProtobufCodec {
    let types: ProtobufTypes
    var budget: ProtobufWorkBudget

    init(types: ProtobufTypes, payloadSize: Int) {
        self.types = types
        budget = ProtobufWorkBudget(payloadSize: payloadSize)
    }

    mutating func decode(
        _ bytes: ArraySlice<UInt8>, as message: ProtobufMessage, depth: Int = 0
    ) throws(PayloadError) -> ProtobufValue.Fields {
        var fields: ProtobufValue.Fields = [:]
        try decodeAndMerge(bytes, into: &fields, as: message, depth: depth)
        return fields
    }

    private mutating func decodeAndMerge(
        _ bytes: ArraySlice<UInt8>, into fields: inout ProtobufValue.Fields,
        as message: ProtobufMessage, depth: Int
    ) throws(PayloadError) {
        try ProtobufWorkBudget.checkDepth(depth)
        var reader = ProtobufWireReader(bytes)
        while let (number, wire) = try reader.read({ try $0.field() }) {
            try budget.spend(1)
            guard let field = message.field(number: number) else { continue }
            // Remove the value from the dictionary first, so that changing it does not copy its storage.
            var current = fields.removeValue(forKey: number)
            if field.label == .repeated {
                var list = current?.elements ?? []
                current = nil
                list += try decodeRepeatedElements(wire, of: field, depth: depth)
                fields[number] = list.isEmpty ? nil : .list(list)
                continue
            }
            try budget.spend(current?.fields.count ?? 0)
            let value = try decodeFieldValue(
                wire, of: field, mergingInto: current?.fields ?? [:], depth: depth)
            if value != nil, let oneof = field.oneof {
                try budget.spend(message.oneofs[oneof].fields.count)
                for member in message.oneofs[oneof].fields { fields[member.number] = nil }
            }
            fields[number] = value ?? current
        }
        try budget.spend(message.requiredFields.count)
        try Self.checkRequiredFields(fields, in: message)
    }

    private mutating func decodeRepeatedElements(
        _ wire: ProtobufWireValue, of field: ProtobufField, depth: Int
    ) throws(PayloadError) -> [ProtobufValue] {
        guard field.kind.isPackable, case .bytes(let packed) = wire else {
            return try decodeFieldValue(wire, of: field, mergingInto: [:], depth: depth).map {
                [$0]
            } ?? []
        }
        var reader = ProtobufWireReader(packed)
        var elements: [ProtobufValue] = []
        while !reader.rest.isEmpty {
            let element: ProtobufWireValue =
                if [.float, .fixed32, .sfixed32].contains(field.kind) {
                    .fixed32(UInt32(try reader.read { try $0.fixed(size: 4) }))
                } else if [.double, .fixed64, .sfixed64].contains(field.kind) {
                    .fixed64(try reader.read { try $0.fixed(size: 8) })
                } else {
                    .varint(try reader.read { try $0.varint() })
                }
            if let value = ProtobufValue(number: element, as: field.kind) { elements.append(value) }
        }
        return elements
    }

    private mutating func decodeFieldValue(
        _ wire: ProtobufWireValue, of field: ProtobufField,
        mergingInto current: ProtobufValue.Fields,
        depth: Int
    ) throws(PayloadError) -> ProtobufValue? {
        switch (field.kind, wire) {
        case (.bytes, .bytes(let bytes)): return .bytes(Array(bytes))
        case (.string, .bytes(let bytes)):
            if let text = String(validating: bytes, as: UTF8.self) { return .string(text) }
            guard !field.isProto3 else {
                throw PayloadError("The field \(field.name) is not valid UTF-8.")
            }
            return .string(String(decoding: bytes, as: UTF8.self))
        case (.message, .bytes(let bytes)), (.group, .group(let bytes)):
            guard let type = types.message(of: field) else { return nil }
            var fields = current
            try decodeAndMerge(bytes, into: &fields, as: type, depth: depth + 1)
            return .message(fields)
        default: return ProtobufValue(number: wire, as: field.kind)
        }
    }

    private static func checkRequiredFields(
        _ fields: ProtobufValue.Fields, in message: ProtobufMessage
    )
        throws(PayloadError)
    {
        if let missing = message.requiredFields.first(where: { fields[$0.number] == nil }) {
            throw PayloadError("The required field \(message.fullName).\(missing.name) is missing.")
        }
    }

    /// Encodes the fields in the order of their numbers. Fields without presence are omitted if they are zero.
    func encode(
        _ fields: ProtobufValue.Fields, as message: ProtobufMessage, depth: Int = 0
    ) throws(PayloadError) -> [UInt8] {
        try ProtobufWorkBudget.checkDepth(depth)
        try Self.checkRequiredFields(fields, in: message)
        var writer = ProtobufWireWriter()
        var usedOneofs: Set<Int> = []
        for (number, value) in fields.sorted(by: { $0.key < $1.key }) {
            guard let field = message.field(number: number) else {
                throw PayloadError("\(message.fullName) has no field with the number \(number).")
            }
            if let oneof = field.oneof, !usedOneofs.insert(oneof).inserted {
                throw PayloadError(
                    "Several fields of the oneof \(message.oneofs[oneof].name) have a value.")
            }
            var wires: [ProtobufWireValue] = []
            for element in field.label == .repeated ? value.elements : [value] {
                wires.append(try wireValue(element, of: field, depth: depth))
            }
            if field.label == .repeated, field.isPacked, !wires.isEmpty {
                var packed = ProtobufWireWriter()
                for wire in wires { packed.untagged(wire) }
                wires = [.bytes(packed.bytes[...])]
            }
            let omitsZero = field.label == .none && !field.hasPresence && !message.isMapEntry
            for wire in wires where !(omitsZero && wire.isZero) { writer.field(number, wire) }
        }
        return writer.bytes
    }

    private func wireValue(_ value: ProtobufValue, of field: ProtobufField, depth: Int)
        throws(PayloadError) -> ProtobufWireValue
    {
        if case .message(let fields) = value, let type = types.message(of: field) {
            let bytes = try encode(fields, as: type, depth: depth + 1)[...]
            return field.kind == .group ? .group(bytes) : .bytes(bytes)
        }
        guard let wire = value.wireValue(as: field.kind) else {
            throw PayloadError(
                "The value of the field \(field.name) is not a valid \(field.typeDescription).")
        }
        return wire
    }
}

extension ProtobufWireValue {
    fileprivate var isZero: Bool {
        switch self {
        case .varint(let bits), .fixed64(let bits): bits == 0
        case .fixed32(let bits): bits == 0
        case .bytes(let bytes), .group(let bytes): bytes.isEmpty
        }
    }
}

extension ProtobufWireReader {
    /// Runs one of the reader's methods, and reports its failure as an error of the payload.
    mutating func read<Value>(_ body: (inout Self) throws -> Value) throws(PayloadError) -> Value {
        do { return try body(&self) } catch { throw PayloadError("\(error)") }
    }
}
