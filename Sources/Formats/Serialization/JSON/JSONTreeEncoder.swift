import TextFormats

/// A JSON value under construction. It is a class because containers fill it after their parent has stored it.
final class JSONNode {
    var scalar: JSONValue?
    var elements: [JSONNode]?
    var members: [String: JSONNode] = [:]

    /// The finished value, with members sorted by their UTF-8 bytes. A node that received nothing is an empty object.
    var json: JSONValue {
        if let scalar { return scalar }
        if let elements { return .array(elements.map(\.json)) }
        let sorted = members.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
        return .object(sorted.map { JSONValue.Member(name: $0.key, value: $0.value.json) })
    }

    /// Sorts the elements in runs of `width`, by the text of each run's first element.
    func sortElements(width: Int) {
        guard let elements, elements.count.isMultiple(of: width) else { return }
        self.elements = stride(from: 0, to: elements.count, by: width)
            .map { (text: elements[$0].json.text(), run: elements[$0..<$0 + width]) }
            .sorted { $0.text.utf8.lexicographicallyPrecedes($1.text.utf8) }
            .flatMap(\.run)
    }
}

/// A collection that may encode itself as an array in an order that differs between processes.
private protocol UnorderedCollection {
    /// The number of array elements that one entry occupies.
    static var entryWidth: Int { get }
}

extension Set: UnorderedCollection {
    fileprivate static var entryWidth: Int { 1 }
}

extension Dictionary: UnorderedCollection {
    fileprivate static var entryWidth: Int { 2 }
}

/// An `Encoder` that builds a `JSONNode`.
struct JSONTreeEncoder: Encoder {
    let node: JSONNode
    let codingPath: [any CodingKey]
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(ObjectContainer(encoder: self))
    }

    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        if node.elements == nil { node.elements = [] }
        return ArrayContainer(encoder: self)
    }

    func singleValueContainer() -> any SingleValueEncodingContainer {
        ValueContainer(encoder: self)
    }

    func encodeValue<Value: Encodable>(_ value: Value) throws {
        // The limit is the parser's, so that every serialized value can be deserialized.
        guard codingPath.count < JSONValue.ParseOptions().depthMax else {
            throw SerializationError("The value is nested too deeply for JSON, or has a cycle.")
        }
        if Value.self == String.self, let text = value as? String {
            node.scalar = .string(text)
        } else if Value.self == Bool.self, let flag = value as? Bool {
            node.scalar = .bool(flag)
        } else if Value.self == Double.self || Value.self == Float.self {
            guard let number = JSONNumber(text: "\(value)") else {
                throw SerializationError("JSON cannot represent the number \(value).")
            }
            node.scalar = .number(number)
        } else if Value.self is any FixedWidthInteger.Type,
            let integer = value as? any FixedWidthInteger
        {
            node.scalar = .number(JSONNumber(integer))
        } else {
            try value.encode(to: self)
            if let type = Value.self as? any UnorderedCollection.Type {
                node.sortElements(width: type.entryWidth)
            }
        }
    }
}

private struct ValueContainer: SingleValueEncodingContainer {
    let encoder: JSONTreeEncoder
    var codingPath: [any CodingKey] { encoder.codingPath }

    func encodeNil() { encoder.node.scalar = .null }
    func encode(_ value: some Encodable) throws { try encoder.encodeValue(value) }
}

private struct ArrayContainer: UnkeyedEncodingContainer {
    let encoder: JSONTreeEncoder
    var codingPath: [any CodingKey] { encoder.codingPath }
    var count: Int { encoder.node.elements?.count ?? 0 }

    private func next() -> JSONTreeEncoder {
        let child = JSONTreeEncoder(
            node: JSONNode(), codingPath: codingPath + [JSONKey(intValue: count)])
        encoder.node.elements?.append(child.node)
        return child
    }

    func encodeNil() { next().node.scalar = .null }
    func encode(_ value: some Encodable) throws { try next().encodeValue(value) }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { next().unkeyedContainer() }
    func superEncoder() -> any Encoder { next() }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type)
        -> KeyedEncodingContainer<Nested>
    {
        next().container(keyedBy: type)
    }
}

private struct ObjectContainer<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let encoder: JSONTreeEncoder
    var codingPath: [any CodingKey] { encoder.codingPath }

    private func member(_ key: some CodingKey) -> JSONTreeEncoder {
        let node = encoder.node.members[key.stringValue] ?? JSONNode()
        encoder.node.members[key.stringValue] = node
        return JSONTreeEncoder(node: node, codingPath: codingPath + [key])
    }

    func encodeNil(forKey key: Key) { member(key).node.scalar = .null }
    func encode(_ value: some Encodable, forKey key: Key) throws {
        try member(key).encodeValue(value)
    }
    func superEncoder() -> any Encoder { member(JSONKey.super) }
    func superEncoder(forKey key: Key) -> any Encoder { member(key) }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        member(key).unkeyedContainer()
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key)
        -> KeyedEncodingContainer<Nested>
    {
        member(key).container(keyedBy: type)
    }
}
