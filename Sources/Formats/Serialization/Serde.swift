/// A serializer and a deserializer for the keys or values of records, like Kafka's `Serde`.
///
/// A serde never handles null. The producer and the consumer represent a null key or value as `nil` and do not call the
/// serde for it.
///
/// ```swift
/// let upperCase = Serde<String>(
///     serialize: { value, _ in Array(value.uppercased().utf8) },
///     deserialize: { bytes, _ in String(decoding: bytes, as: UTF8.self) })
/// ```
public struct Serde<Value>: Sendable {
    @usableFromInline
    let serializer: @Sendable (Value, SerializationContext) throws -> [UInt8]
    @usableFromInline
    let deserializer: @Sendable ([UInt8], SerializationContext) throws -> Value
    /// The functions that avoid an array for each value, or nil if the serde has no such functions.
    @usableFromInline
    var inPlace: InPlaceCoding<Value>?
    /// The serialized size in bytes if it is the same for all values. The list serde then omits element lengths.
    var fixedSize: Int?
    /// The number of trailing bytes of a key that a Streams sink excludes from partitioning, such as a window.
    package var unpartitionedSuffix = 0
    /// The functions that async callers try first, or nil if the serde never blocks.
    @usableFromInline
    package var nonBlockingAttempts: NonBlockingAttempts<Value>?

    /// Creates a serde from two functions, which may be called concurrently. If a function can block its thread, also
    /// call ``blocking(if:)``.
    public init(
        serialize: @escaping @Sendable (Value, SerializationContext) throws -> [UInt8],
        deserialize: @escaping @Sendable ([UInt8], SerializationContext) throws -> Value
    ) {
        serializer = serialize
        deserializer = deserialize
    }

    /// Returns the bytes of `value`.
    ///
    /// - Throws: The serializer's error. The built-in serdes throw ``SerializationError``.
    @inlinable
    public func serialize(_ value: Value, context: SerializationContext) throws -> [UInt8] {
        try serializer(value, context)
    }

    /// Returns the value that `bytes` represent.
    ///
    /// - Throws: The deserializer's error. The built-in serdes throw ``SerializationError``.
    @inlinable
    public func deserialize(_ bytes: [UInt8], context: SerializationContext) throws -> Value {
        try deserializer(bytes, context)
    }
}

/// The topic and headers of the record that a serde is handling. Schema registry serdes select the subject by topic.
public struct SerializationContext: Hashable, Sendable {
    /// The topic that the record is written to or was read from.
    public var topic: String
    /// True for the record's key, and false for its value.
    public var isKey: Bool
    /// The record's headers.
    public var headers: [RecordHeader]

    /// Creates the context for the key or the value of a record in `topic`.
    public init(topic: String, isKey: Bool, headers: [RecordHeader] = []) {
        self.topic = topic
        self.isKey = isKey
        self.headers = headers
    }
}

/// A key and a value that an application attaches to a record (KIP-82). Keys may repeat.
public struct RecordHeader: Hashable, Sendable {
    /// The name of the header.
    public var key: String
    /// The value, or nil for a null value.
    public var value: [UInt8]?

    /// Creates a record header.
    public init(key: String, value: [UInt8]?) {
        self.key = key
        self.value = value
    }
}

/// The error that a built-in serde throws if it cannot serialize a value or deserialize bytes.
public struct SerializationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The reason why the serde failed.
    public let description: String

    /// Creates an error with the reason why a serde failed.
    public init(_ description: String) { self.description = description }
}

/// A type with a default serde, which APIs use when the caller does not pass a serde.
///
/// ```swift
/// extension Order: DefaultSerdeProviding {
///     static var serde: Serde<Order> { .json() }
/// }
/// ```
public protocol DefaultSerdeProviding {
    /// The serde that an API uses for this type if the caller passes none.
    static var serde: Serde<Self> { get }
}
