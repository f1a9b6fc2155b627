import TextFormats

/// A `Decoder` that reads a parsed `JSONValue`. It is also its own single-value container.
struct JSONTreeDecoder: Decoder, SingleValueDecodingContainer {
    let json: JSONValue
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
        guard let members = json.members else { throw mismatch([String: Any].self) }
        let byName = Dictionary(members.map { ($0.name, $0.value) }) { _, last in last }
        return KeyedDecodingContainer(ObjectContainer(members: byName, codingPath: codingPath))
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
        guard let elements = json.array else { throw mismatch([Any].self) }
        return ArrayContainer(elements: elements, codingPath: codingPath)
    }

    func singleValueContainer() -> any SingleValueDecodingContainer { self }
    func decodeNil() -> Bool { json == .null }
    func decode<Value: Decodable>(_ type: Value.Type) throws -> Value { try decodeValue(type) }

    func decodeValue<Value: Decodable>(_ type: Value.Type) throws -> Value {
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
        // The accessors also accept forms such as `1.0` and `1e3`.
        if let value = Integer(number.text) { return value }
        if let value = number.int64.flatMap({ Integer(exactly: $0) }) { return value }
        return nil
    }

    private func mismatch(_ type: Any.Type) -> DecodingError {
        let context = DecodingError.Context(
            codingPath: codingPath, debugDescription: "The JSON value is not a valid \(type).")
        return json == .null ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }
}

private struct ArrayContainer: UnkeyedDecodingContainer {
    let elements: [JSONValue]
    let codingPath: [any CodingKey]
    var currentIndex = 0
    var count: Int? { elements.count }
    var isAtEnd: Bool { currentIndex == elements.count }

    /// Reads the next element, and advances only if `body` succeeds.
    private mutating func next<Result>(_ body: (JSONTreeDecoder) throws -> Result) throws -> Result
    {
        let path = codingPath + [JSONKey(intValue: currentIndex)]
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(
                Result.self, .init(codingPath: path, debugDescription: "The array is too short."))
        }
        let result = try body(JSONTreeDecoder(json: elements[currentIndex], codingPath: path))
        currentIndex += 1
        return result
    }

    mutating func decodeNil() throws -> Bool {
        let isNull = try next { $0.decodeNil() }
        if !isNull { currentIndex -= 1 }
        return isNull
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try next { try $0.decodeValue(type) }
    }

    mutating func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type) throws
        -> KeyedDecodingContainer<Nested>
    {
        try next { try $0.container(keyedBy: type) }
    }

    mutating func nestedUnkeyedContainer() throws -> any UnkeyedDecodingContainer {
        try next { try $0.unkeyedContainer() }
    }

    mutating func superDecoder() throws -> any Decoder { try next { $0 } }
}

private struct ObjectContainer<Key: CodingKey>: KeyedDecodingContainerProtocol {
    let members: [String: JSONValue]
    let codingPath: [any CodingKey]
    var allKeys: [Key] { members.keys.sorted().compactMap { Key(stringValue: $0) } }

    private func member(_ key: some CodingKey) throws -> JSONTreeDecoder {
        guard let json = members[key.stringValue] else {
            let description = "The object has no member \"\(key.stringValue)\"."
            throw DecodingError.keyNotFound(
                key, .init(codingPath: codingPath, debugDescription: description))
        }
        return JSONTreeDecoder(json: json, codingPath: codingPath + [key])
    }

    func contains(_ key: Key) -> Bool { members[key.stringValue] != nil }
    func decodeNil(forKey key: Key) throws -> Bool { try member(key).decodeNil() }
    func superDecoder() throws -> any Decoder { try member(JSONKey.super) }
    func superDecoder(forKey key: Key) throws -> any Decoder { try member(key) }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try member(key).decodeValue(type)
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) throws
        -> KeyedDecodingContainer<Nested>
    {
        try member(key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
        try member(key).unkeyedContainer()
    }
}
