/// An `Encoder` that fills one node of a tree of values.
///
/// A conforming type encodes the scalars and creates the child nodes. This protocol supplies the containers.
package protocol TreeEncoder: Encoder {
    /// The number of array elements in the node.
    var elementCount: Int { get }

    /// Converts the node to an empty array, unless the node is already an array.
    func beginArray()
    /// Appends an element to the node, and returns an encoder for the new element.
    func appendElement(codingPath: [any CodingKey]) -> Self
    /// Returns the encoder for a member of the node. The member is added if it is missing.
    func member(_ key: some CodingKey) -> Self
    func encodeNull()
    func encodeValue<Value: Encodable>(_ value: Value) throws
}

extension TreeEncoder {
    package var userInfo: [CodingUserInfoKey: Any] { [:] }

    package func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        KeyedEncodingContainer(ObjectContainer<Self, Key>(encoder: self))
    }

    package func unkeyedContainer() -> any UnkeyedEncodingContainer {
        beginArray()
        return ArrayContainer(encoder: self)
    }

    package func singleValueContainer() -> any SingleValueEncodingContainer {
        ValueContainer(encoder: self)
    }
}

private struct ValueContainer<Tree: TreeEncoder>: SingleValueEncodingContainer {
    let encoder: Tree
    var codingPath: [any CodingKey] { encoder.codingPath }

    func encodeNil() { encoder.encodeNull() }
    func encode(_ value: some Encodable) throws { try encoder.encodeValue(value) }
}

private struct ArrayContainer<Tree: TreeEncoder>: UnkeyedEncodingContainer {
    let encoder: Tree
    var codingPath: [any CodingKey] { encoder.codingPath }
    var count: Int { encoder.elementCount }

    private func next() -> Tree {
        encoder.appendElement(codingPath: codingPath + [TreeKey(intValue: count)])
    }

    func encodeNil() { next().encodeNull() }
    func encode(_ value: some Encodable) throws { try next().encodeValue(value) }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { next().unkeyedContainer() }
    func superEncoder() -> any Encoder { next() }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type)
        -> KeyedEncodingContainer<Nested>
    {
        next().container(keyedBy: type)
    }
}

private struct ObjectContainer<Tree: TreeEncoder, Key: CodingKey>: KeyedEncodingContainerProtocol {
    let encoder: Tree
    var codingPath: [any CodingKey] { encoder.codingPath }

    func encodeNil(forKey key: Key) { encoder.member(key).encodeNull() }
    func superEncoder() -> any Encoder { encoder.member(TreeKey.super) }
    func superEncoder(forKey key: Key) -> any Encoder { encoder.member(key) }

    func encode(_ value: some Encodable, forKey key: Key) throws {
        try encoder.member(key).encodeValue(value)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        encoder.member(key).unkeyedContainer()
    }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key)
        -> KeyedEncodingContainer<Nested>
    {
        encoder.member(key).container(keyedBy: type)
    }
}
