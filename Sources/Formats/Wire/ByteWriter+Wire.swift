public import Bytes
public import Model

/// Encoders for the protocol types that `ByteReader+Wire.swift` decodes.
extension ByteWriter {
    @inlinable
    public mutating func uuid(_ value: UUID) {
        uint64(value.high)
        uint64(value.low)
    }

    /// Writes a string. Kafka rejects strings over 32,767 bytes, even where a compact length could express more.
    ///
    /// A longer error message is truncated instead. It may quote a name of maximum length, and the client still
    /// needs the error code.
    public mutating func string(
        _ value: String, _ field: String, flexible: Bool
    ) throws(EncodeError) {
        let length = value.utf8.count
        guard length <= ByteReader.stringBytesMax else {
            guard field.hasSuffix("ErrorMessage") || field.hasSuffix("StatusDetail") else {
                throw .stringTooLong(field, length)
            }
            return try string(
                value.truncated(toBytes: ByteReader.stringBytesMax), field, flexible: flexible)
        }
        if flexible { unsignedVarint(UInt32(length + 1)) } else { int16(Int16(length)) }
        utf8(value)
    }

    /// Writes a nullable string.
    public mutating func nullableString(
        _ value: String?, _ field: String, flexible: Bool
    ) throws(EncodeError) {
        if let value { return try string(value, field, flexible: flexible) }
        if flexible { unsignedVarint(0) } else { int16(-1) }
    }

    /// Writes the length and a copy of bytes or records.
    public mutating func bytes(
        _ value: SharedBytes, flexible: Bool
    ) throws(EncodeError) {
        guard value.count < Int32.max else { throw .tooLarge(value.count) }
        arrayCount(value.count, flexible: flexible)
        if value.count > retainedMax { discard(value.count) } else { bytes(value) }
    }

    /// Writes the length and a copy of nullable bytes or records.
    public mutating func nullableBytes(
        _ value: SharedBytes?, flexible: Bool
    ) throws(EncodeError) {
        if let value { return try bytes(value, flexible: flexible) }
        nullArray(flexible: flexible)
    }

    /// Writes an array's element count.
    public mutating func arrayCount(_ count: Int, flexible: Bool) {
        precondition(count < Int32.max, "the array count must fit an int32")
        if flexible { unsignedVarint(UInt32(count + 1)) } else { int32(Int32(count)) }
    }

    /// Writes a null array or null bytes.
    public mutating func nullArray(flexible: Bool) {
        if flexible { unsignedVarint(0) } else { int32(-1) }
    }
}

/// Unwraps a field that is not nullable in the version being encoded. Throws `unexpectedNull` if it is nil.
@inlinable
public func required<T>(_ value: T?, _ field: String) throws(EncodeError) -> T {
    guard let value else { throw .unexpectedNull(field) }
    return value
}

/// Encoders for arrays of primitive values.
extension ByteWriter {
    @inlinable
    public mutating func integers<T: FixedWidthInteger>(_ list: [T], flexible: Bool) {
        arrayCount(list.count, flexible: flexible)
        for value in list { integer(value) }
    }

    public mutating func uuids(_ list: [UUID], flexible: Bool) {
        arrayCount(list.count, flexible: flexible)
        for value in list { uuid(value) }
    }

    public mutating func strings(
        _ list: [String], _ field: String, flexible: Bool
    ) throws(EncodeError) {
        arrayCount(list.count, flexible: flexible)
        for value in list { try string(value, field, flexible: flexible) }
    }
}
