internal import Serialization

#if canImport(FoundationEssentials)
internal import FoundationEssentials
#else
internal import Foundation
#endif

extension Datum {
    init(encoding value: some Encodable) throws {
        let encoder = DatumEncoder(codingPath: [])
        try encoder.encodeValue(value)
        self = encoder.datum
    }
}

/// An `Encoder` that builds a `Datum`. The encoder is a class because containers fill the encoder after its parent has
/// stored it.
private final class DatumEncoder: TreeEncoder {
    let codingPath: [any CodingKey]
    private var scalar: Datum?
    private var elements: [DatumEncoder]?
    private var members: [String: DatumEncoder] = [:]

    init(codingPath: [any CodingKey]) { self.codingPath = codingPath }

    var datum: Datum {
        scalar ?? elements.map { .array($0.map(\.datum)) } ?? .object(members.mapValues(\.datum))
    }

    var elementCount: Int { elements?.count ?? 0 }

    func beginArray() { elements = elements ?? [] }

    func appendElement(codingPath: [any CodingKey]) -> DatumEncoder {
        let child = DatumEncoder(codingPath: codingPath)
        elements?.append(child)
        return child
    }

    func member(_ key: some CodingKey) -> DatumEncoder {
        let child = members[key.stringValue] ?? DatumEncoder(codingPath: codingPath + [key])
        members[key.stringValue] = child
        return child
    }

    func encodeNull() { scalar = .null }

    func encodeValue<Value: Encodable>(_ value: Value) throws {
        guard codingPath.count < Datum.depthMax else {
            throw SerializationError(
                "The value cannot be encoded, because it is nested too deeply or contains a reference cycle."
            )
        }
        // Comparing the static type first is faster, and keeps a cast from unwrapping or converting collections.
        if Value.self == String.self, let text = value as? String {
            scalar = .string(text)
        } else if Value.self == Bool.self, let flag = value as? Bool {
            scalar = .bool(flag)
        } else if Value.self == Double.self, let number = value as? Double {
            scalar = .double(number)
        } else if Value.self == Float.self, let number = value as? Float {
            scalar = .double(Double(number))
        } else if Value.self == [UInt8].self, let bytes = value as? [UInt8] {
            scalar = .bytes(bytes)
        } else if Value.self == Data.self, let data = value as? Data {
            scalar = .bytes(Array(data))
        } else if Value.self == Date.self, let date = value as? Date {
            scalar = .date(date)
        } else if Value.self == Decimal.self, let number = value as? Decimal {
            scalar = .decimal(number)
        } else if Value.self == UUID.self, let uuid = value as? UUID {
            scalar = .uuid(uuid)
        } else if Value.self == URL.self, let url = value as? URL {
            scalar = .string(url.absoluteString)
        } else if Value.self is any FixedWidthInteger.Type,
            let number = value as? any FixedWidthInteger
        {
            scalar = .integer(Int128(clamping: number))
        } else {
            try value.encode(to: self)
        }
    }
}
