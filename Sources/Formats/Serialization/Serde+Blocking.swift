/// The variants of a blocking serde's functions that never block. Each function returns nil if it would have to block.
@usableFromInline
package final class NonBlockingAttempts<Value>: Sendable {
    @usableFromInline
    let serialize: @Sendable (Value, SerializationContext) throws -> [UInt8]?
    @usableFromInline
    let deserialize: @Sendable ([UInt8], SerializationContext) throws -> Value?

    package init(
        serialize: @escaping @Sendable (Value, SerializationContext) throws -> [UInt8]?,
        deserialize: @escaping @Sendable ([UInt8], SerializationContext) throws -> Value?
    ) {
        self.serialize = serialize
        self.deserialize = deserialize
    }
}

extension Serde {
    /// True if the serde may block its thread, for example for a request to a schema registry.
    public var mayBlock: Bool { nonBlockingAttempts != nil }

    /// Returns this serde, marked as a serde that may block its thread.
    ///
    /// The producer and the consumers call such a serde on a worker thread, so that it never occupies a thread of
    /// Swift's cooperative pool. That costs two thread switches for each record. The schema registry serdes need no
    /// mark, and use a worker thread only to fetch a schema. Mark a serde of your own that performs I/O or that calls
    /// a schema registry serde.
    ///
    /// - Parameter mayBlock: If false, the method returns the serde unchanged. A serde that wraps another serde passes
    ///   the ``mayBlock`` property of the wrapped serde.
    public func blocking(if mayBlock: Bool = true) -> Serde {
        guard mayBlock, nonBlockingAttempts == nil else { return self }
        var serde = self
        serde.nonBlockingAttempts = NonBlockingAttempts(
            serialize: { _, _ in nil }, deserialize: { _, _ in nil })
        return serde
    }

    /// Returns the bytes of `value`, or nil if the serializer would have to block and `mayBlock` is false.
    @inlinable
    package func serialize(_ value: Value, context: SerializationContext, mayBlock: Bool) throws
        -> [UInt8]?
    {
        guard !mayBlock, let nonBlockingAttempts else { return try serializer(value, context) }
        return try nonBlockingAttempts.serialize(value, context)
    }

    /// Returns the value that `bytes` represent, or nil if the deserializer would have to block and `mayBlock` is
    /// false.
    @inlinable
    package func deserialize(_ bytes: [UInt8], context: SerializationContext, mayBlock: Bool) throws
        -> Value?
    {
        guard !mayBlock, let nonBlockingAttempts else {
            return .some(try deserializer(bytes, context))
        }
        return try nonBlockingAttempts.deserialize(bytes, context)
    }
}
