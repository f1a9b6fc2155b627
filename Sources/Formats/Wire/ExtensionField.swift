public import Bytes

/// A tagged field that Martlet adds to one of Kafka's requests, responses or records, and that Apache Kafka ignores
/// (KIP-482). The schemas declare these fields, and the table `all` is generated from the schemas.
public struct ExtensionField: Hashable, Sendable {
    public let tag: UInt32
    /// The message or struct that has the field, such as `FetchRequest.FetchPartition`.
    public let owner: String
    public let name: String
    /// The type of the value, with the members of each struct in braces.
    public let type: String
    /// The field's comment in its schema.
    public let summary: String
}

extension ByteReader {
    /// The number of bytes of an extension field that count as one element of `elementBudget`. The elements of an
    /// extension field are small, and they take little more memory than their encoding.
    private static let extensionBytesPerElement = 128

    /// Returns a reader of the next `size` bytes, which are the value of an extension field.
    public mutating func extensionValue(_ size: Int) throws(DecodeError) -> ByteReader {
        try reserve(elements: size / Self.extensionBytesPerElement)
        return ByteReader(try bytes(size))
    }
}
