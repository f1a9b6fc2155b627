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

    /// Sorts the array in groups of `width` elements, by the JSON text of each group's first element.
    func sortElements(width: Int) {
        guard let elements, elements.count.isMultiple(of: width) else { return }
        self.elements = stride(from: 0, to: elements.count, by: width)
            .map { (text: elements[$0].json.text(), run: elements[$0..<$0 + width]) }
            .sorted { $0.text.utf8.lexicographicallyPrecedes($1.text.utf8) }
            .flatMap(\.run)
    }
}

/// A set or dictionary, whose encoded element order can differ between processes unless the encoder sorts it.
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
struct JSONTreeEncoder: TreeEncoder {
    let node: JSONNode
    let codingPath: [any CodingKey]
    var elementCount: Int { node.elements?.count ?? 0 }

    func beginArray() { node.elements = node.elements ?? [] }

    func appendElement(codingPath: [any CodingKey]) -> JSONTreeEncoder {
        let child = JSONNode()
        node.elements?.append(child)
        return JSONTreeEncoder(node: child, codingPath: codingPath)
    }

    func member(_ key: some CodingKey) -> JSONTreeEncoder {
        let child = node.members[key.stringValue] ?? JSONNode()
        node.members[key.stringValue] = child
        return JSONTreeEncoder(node: child, codingPath: codingPath + [key])
    }

    func encodeNull() { node.scalar = .null }

    func encodeValue<Value: Encodable>(_ value: Value) throws {
        // The encoder uses the parser's depth limit, so that every serialized value can be deserialized.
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
