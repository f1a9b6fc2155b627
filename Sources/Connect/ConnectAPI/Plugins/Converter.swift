/// A serializer of keys or values. Each task has its own instances and uses them on one thread.
public protocol Converter: AnyObject {
    /// Serializes a key or a value. A nil result produces a null key or value in Kafka.
    ///
    /// - Throws: An error of the kind `data` if the format cannot represent the data, or `retriable` for a temporary
    ///   failure.
    func encode(_ data: SchemaAndValue, topic: String) throws(ConnectError) -> [UInt8]?
    /// Serializes a key or a value whose format may depend on the record's headers. The worker calls this method. The
    /// default implementation ignores the headers.
    ///
    /// - Throws: An error of the kind `data` if the format cannot represent the data, or `retriable` for a temporary
    ///   failure.
    func encode(_ data: SchemaAndValue, topic: String, headers: [Header]) throws(ConnectError)
        -> [UInt8]?

    /// Deserializes a key or a value, which is untrusted input.
    ///
    /// - Throws: An error of the kind `data` if the bytes are invalid, or `retriable` for a temporary failure.
    func decode(_ bytes: [UInt8]?, topic: String) throws(ConnectError) -> SchemaAndValue
    /// Deserializes a key or a value whose format may depend on a header of the record. The worker calls this method.
    /// The default implementation ignores the headers.
    ///
    /// - Parameter header: Returns the value of the record's last header with the given name.
    /// - Throws: An error of the kind `data` if the bytes are invalid, or `retriable` for a temporary failure.
    func decode(_ bytes: [UInt8]?, topic: String, header: (String) -> [UInt8]?) throws(ConnectError)
        -> SchemaAndValue
}

extension Converter {
    /// The default implementation ignores the headers.
    ///
    /// - Throws: The error of `encode(_:topic:)`.
    public func encode(_ data: SchemaAndValue, topic: String, headers: [Header])
        throws(ConnectError) -> [UInt8]?
    {
        try encode(data, topic: topic)
    }

    /// The default implementation ignores the headers.
    ///
    /// - Throws: The error of `decode(_:topic:)`.
    public func decode(_ bytes: [UInt8]?, topic: String, header: (String) -> [UInt8]?)
        throws(ConnectError) -> SchemaAndValue
    {
        try decode(bytes, topic: topic)
    }
}

/// A serializer of header values (KIP-145). Each task has its own instance and uses it on one thread.
public protocol HeaderConverter: AnyObject {
    /// Serializes the value of a header. A nil result produces a null value in Kafka.
    ///
    /// - Throws: An error of the kind `data` if the format cannot represent the data, or `retriable` for a temporary
    ///   failure.
    func encodeHeader(_ header: Header, topic: String) throws(ConnectError) -> [UInt8]?
    /// Deserializes the value of the header with the name `key`. The bytes are untrusted input.
    ///
    /// - Throws: An error of the kind `data` if the bytes are invalid, or `retriable` for a temporary failure.
    func decodeHeader(_ bytes: [UInt8]?, key: String, topic: String) throws(ConnectError)
        -> SchemaAndValue
}

extension HeaderConverter where Self: Converter {
    /// The default implementation serializes a header in the same way as a key or a value.
    ///
    /// - Throws: The error of `encode(_:topic:)`.
    public func encodeHeader(_ header: Header, topic: String) throws(ConnectError) -> [UInt8]? {
        try encode(header.value, topic: topic)
    }

    /// The default implementation deserializes a header in the same way as a key or a value.
    ///
    /// - Throws: The error of `decode(_:topic:)`.
    public func decodeHeader(_ bytes: [UInt8]?, key: String, topic: String) throws(ConnectError)
        -> SchemaAndValue
    {
        try decode(bytes, topic: topic)
    }
}

/// A single message transform (KIP-66). Each task has its own instances and uses them on one thread.
public protocol Transformation: AnyObject {
    /// Returns the changed record, or nil to drop the record.
    ///
    /// - Throws: An error of the kind `data` if the record cannot be transformed.
    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord?
}

/// A condition that selects the records to which a transform applies (KIP-585). It corresponds to Kafka's `Predicate`.
public protocol RecordPredicate: AnyObject {
    /// Returns true if the record satisfies the predicate.
    ///
    /// - Throws: An error of the kind `data` if the predicate cannot be evaluated for the record.
    func test(_ record: ConnectRecord) throws(ConnectError) -> Bool
}
