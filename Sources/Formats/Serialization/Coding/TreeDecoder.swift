/// A `Decoder` for one node of a tree of values. It is also its own single-value container.
///
/// A conforming type decodes the scalars. This protocol supplies the containers for arrays and objects.
package protocol TreeDecoder: Decoder, SingleValueDecodingContainer {
    associatedtype Node

    init(_ node: Node, codingPath: [any CodingKey])
}

extension TreeDecoder {
    package var userInfo: [CodingUserInfoKey: Any] { [:] }

    package func singleValueContainer() -> any SingleValueDecodingContainer { self }

    /// Returns a container of `members`. If no member has the name of a key, the container tries `alternativeName`.
    package func container<Key: CodingKey>(
        members: [String: Node], alternativeName: @escaping (String) -> String = { $0 }
    ) -> KeyedDecodingContainer<Key> {
        KeyedDecodingContainer(
            ObjectContainer<Self, Key>(
                members: members, alternativeName: alternativeName, codingPath: codingPath))
    }

    package func container(elements: [Node]) -> any UnkeyedDecodingContainer {
        ArrayContainer<Self>(elements: elements, codingPath: codingPath)
    }

    /// Returns the error for a node that does not represent a value of `type`.
    package func mismatch(_ type: Any.Type, remedy: String? = nil) -> DecodingError {
        let description = "The value is not a valid \(type)." + (remedy.map { " " + $0 } ?? "")
        let context = DecodingError.Context(codingPath: codingPath, debugDescription: description)
        return decodeNil() ? .valueNotFound(type, context) : .typeMismatch(type, context)
    }
}

private struct ArrayContainer<Tree: TreeDecoder>: UnkeyedDecodingContainer {
    let elements: [Tree.Node]
    let codingPath: [any CodingKey]
    var currentIndex = 0
    var count: Int? { elements.count }
    var isAtEnd: Bool { currentIndex == elements.count }

    /// Reads the next element, and advances only if `body` succeeds.
    private mutating func next<Result>(_ body: (Tree) throws -> Result) throws -> Result {
        let path = codingPath + [TreeKey(intValue: currentIndex)]
        guard !isAtEnd else {
            throw DecodingError.valueNotFound(
                Result.self, .init(codingPath: path, debugDescription: "The array is too short."))
        }
        let result = try body(Tree(elements[currentIndex], codingPath: path))
        currentIndex += 1
        return result
    }

    mutating func decodeNil() throws -> Bool {
        let isNull = try next { $0.decodeNil() }
        if !isNull { currentIndex -= 1 }
        return isNull
    }

    mutating func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
        try next { try $0.decode(type) }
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

private struct ObjectContainer<Tree: TreeDecoder, Key: CodingKey>: KeyedDecodingContainerProtocol {
    let members: [String: Tree.Node]
    let alternativeName: (String) -> String
    let codingPath: [any CodingKey]
    var allKeys: [Key] { members.keys.sorted().compactMap { Key(stringValue: $0) } }

    private func node(for key: some CodingKey) -> Tree.Node? {
        members[key.stringValue] ?? members[alternativeName(key.stringValue)]
    }

    private func member(_ key: some CodingKey) throws -> Tree {
        guard let node = node(for: key) else {
            let description = "The object has no member \"\(key.stringValue)\"."
            throw DecodingError.keyNotFound(
                key, .init(codingPath: codingPath, debugDescription: description))
        }
        return Tree(node, codingPath: codingPath + [key])
    }

    func contains(_ key: Key) -> Bool { node(for: key) != nil }
    func decodeNil(forKey key: Key) throws -> Bool { try member(key).decodeNil() }
    func superDecoder() throws -> any Decoder { try member(TreeKey.super) }
    func superDecoder(forKey key: Key) throws -> any Decoder { try member(key) }

    func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
        try member(key).decode(type)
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
