import TextFormats

/// A `Decoder` that reads a parsed `JSONValue`.
struct JSONTreeDecoder: TreeDecoder {
    let json: JSONValue
    let codingPath: [any CodingKey]

    init(_ json: JSONValue, codingPath: [any CodingKey] = []) {
        (self.json, self.codingPath) = (json, codingPath)
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard let members = json.members else { throw mismatch([String: Any].self) }
        let byName = Dictionary(members.map { ($0.name, $0.value) }) { _, last in last }
        return container(members: byName)
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard let elements = json.array else { throw mismatch([Any].self) }
        return container(elements: elements)
    }

    func decodeNil() -> Bool { json == .null }

    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        let scalar: Any?
        if type == String.self {
            scalar = json.string
        } else if type == Bool.self {
            scalar = json.bool
        } else if type == Double.self {
            scalar = json.number?.double
        } else if type == Float.self {
            scalar = json.number.flatMap { Float($0.text) }.flatMap { $0.isFinite ? $0 : nil }
        } else if let integerType = type as? any FixedWidthInteger.Type {
            scalar = integer(integerType)
        } else {
            return try Value(from: self)
        }
        guard let scalar, let value = scalar as? Value else { throw mismatch(type) }
        return value
    }

    private func integer<Integer: FixedWidthInteger>(_ type: Integer.Type) -> Any? {
        guard let number = json.number else { return nil }
        // If the text is not a plain integer, `int64` also accepts forms such as `1.0` and `1e3`.
        if let value = Integer(number.text) { return value }
        if let value = number.int64.flatMap({ Integer(exactly: $0) }) { return value }
        return nil
    }
}
