/// The variants of a serde's functions that need no array of their own for the bytes. They ignore the
/// `SerializationContext`.
@usableFromInline
final class InPlaceCoding<Value>: Sendable {
    @usableFromInline
    let append: @Sendable (Value, inout [UInt8]) -> Void
    @usableFromInline
    let read: @Sendable (ArraySlice<UInt8>) throws -> Value

    init(
        append: @escaping @Sendable (Value, inout [UInt8]) -> Void,
        read: @escaping @Sendable (ArraySlice<UInt8>) throws -> Value
    ) {
        self.append = append
        self.read = read
    }
}

extension Serde {
    /// The largest capacity in bytes that a reused buffer keeps, so that one large value does not hold on to memory.
    @inlinable
    static var reusedCapacityMax: Int { 4096 }

    /// Creates a serde that can serialize into a reused buffer, and deserialize a part of a larger buffer.
    @inline(__always)
    init(
        append: @escaping @Sendable (Value, inout [UInt8]) -> Void,
        read: @escaping @Sendable (ArraySlice<UInt8>) throws -> Value
    ) {
        self.init(
            serialize: { value, _ in
                var bytes: [UInt8] = []
                append(value, &bytes)
                return bytes
            },
            deserialize: { bytes, _ in try read(bytes[...]) })
        inPlace = InPlaceCoding(append: append, read: read)
    }

    /// Replaces `buffer` with the bytes of `value`, or with nil if `value` is nil. The serdes for strings and numbers
    /// reuse the buffer's memory.
    ///
    /// - Throws: The serializer's error.
    @inlinable
    package func serialize(
        _ value: Value?, into buffer: inout [UInt8]?,
        context: @autoclosure () -> SerializationContext
    ) throws {
        guard let value else { return buffer = nil }
        guard let inPlace else { return buffer = try serializer(value, context()) }
        var bytes = buffer.take() ?? []
        bytes.removeAll(keepingCapacity: bytes.capacity <= Self.reusedCapacityMax)
        inPlace.append(value, &bytes)
        buffer = consume bytes
    }

    /// Returns the value that a range of `bytes` represents, or nil if `range` is nil. The serdes for strings and
    /// numbers read the range without a copy.
    ///
    /// - Throws: The deserializer's error.
    @inlinable
    package func deserialize(
        _ range: Range<Int>?, of bytes: [UInt8], context: @autoclosure () -> SerializationContext
    ) throws -> Value? {
        guard let range else { return nil }
        guard let inPlace else { return .some(try deserializer(Array(bytes[range]), context())) }
        return .some(try inPlace.read(bytes[range]))
    }
}
