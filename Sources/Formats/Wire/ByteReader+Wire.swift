public import Bytes
public import Model

/// Decoders for the protocol types that have both a fixed-width and a compact length prefix (KIP-482). In the compact
/// form, 0 means null and a length n is encoded as n + 1.
extension ByteReader {
    /// The maximum length of a string in bytes, in any version.
    public static let stringBytesMax = 32_767

    /// Reads a 16-byte UUID, most significant half first.
    @inlinable
    public mutating func uuid() throws(DecodeError) -> UUID {
        let high = try uint64()
        return UUID(high: high, low: try uint64())
    }

    /// Reads a compact length, or nil for null. As in Kafka, a value that overflows a Java int also reads as null.
    @inlinable
    mutating func compactLength() throws(DecodeError) -> Int? {
        let length = Int(Int32(bitPattern: try unsignedVarint())) - 1
        return length < 0 ? nil : length
    }

    @inlinable
    mutating func stringLength(flexible: Bool) throws(DecodeError) -> Int? {
        if flexible { return try compactLength() }
        let length = Int(try int16())
        return length < 0 ? nil : length
    }

    @inlinable
    mutating func longLength(flexible: Bool) throws(DecodeError) -> Int? {
        if flexible { return try compactLength() }
        let length = Int(try int32())
        return length < 0 ? nil : length
    }

    /// Reads a nullable string. As in Kafka, invalid UTF-8 is replaced with U+FFFD, so that this node does not reject
    /// input that Kafka nodes accept.
    ///
    /// The length limit also applies after that replacement, so every decoded string can be encoded again.
    public mutating func nullableString(flexible: Bool) throws(DecodeError) -> String? {
        guard let length = try stringLength(flexible: flexible) else { return nil }
        guard length <= Self.stringBytesMax else { throw .invalidLength(length) }
        if length > longestString { longestString = length }
        let text = try repairedString(length)
        // U+FFFD takes three bytes and replaces at least one.
        if length > Self.stringBytesMax / 3, text.utf8.count > Self.stringBytesMax {
            throw .invalidLength(text.utf8.count)
        }
        if normalizationBudget?.charge(text) == false {
            throw .invalidValue("a string (too many combining marks or non-ASCII characters)")
        }
        return text
    }

    /// Reads a non-nullable string.
    public mutating func string(
        _ field: String, flexible: Bool
    ) throws(DecodeError) -> String {
        guard let value = try nullableString(flexible: flexible) else {
            throw .unexpectedNull(field)
        }
        return value
    }

    /// Reads nullable bytes or records as a slice of the input.
    public mutating func nullableBytes(flexible: Bool) throws(DecodeError) -> SharedBytes? {
        guard let length = try longLength(flexible: flexible) else { return nil }
        return try bytes(length)
    }

    /// Reads non-nullable bytes or records as a slice of the input.
    public mutating func bytes(_ field: String, flexible: Bool) throws(DecodeError) -> SharedBytes {
        guard let value = try nullableBytes(flexible: flexible) else {
            throw .unexpectedNull(field)
        }
        return value
    }

    /// Reads a nullable array's element count, and checks that the input can hold that many elements of at least
    /// `minimumSize` bytes.
    public mutating func nullableArrayCount(
        flexible: Bool, minimumSize: Int
    ) throws(DecodeError) -> Int? {
        guard let count = try longLength(flexible: flexible) else { return nil }
        try reserve(elements: count, minimumSize: minimumSize)
        return count
    }

    /// Reads and checks a non-nullable array's element count.
    public mutating func arrayCount(
        _ field: String, flexible: Bool, minimumSize: Int
    ) throws(DecodeError) -> Int {
        let count = try nullableArrayCount(flexible: flexible, minimumSize: minimumSize)
        guard let count else { throw .unexpectedNull(field) }
        return count
    }

    /// Reads the presence marker of a nullable struct. A negative value means null.
    public mutating func isStructPresent() throws(DecodeError) -> Bool { try int8() >= 0 }

    /// Reads the presence marker of a nullable struct inside a tagged field. 0 means null.
    public mutating func isTaggedStructPresent() throws(DecodeError) -> Bool {
        try unsignedVarint() != 0
    }
}

/// Decoders for arrays of primitive values.
extension ByteReader {
    /// The maximum number of elements to preallocate, which limits the memory that a forged count can claim.
    public static let reservedElementsMax = 1024

    @inlinable
    public mutating func nullableIntegers<T: FixedWidthInteger>(
        flexible: Bool
    ) throws(DecodeError) -> [T]? {
        let size = MemoryLayout<T>.size
        guard let count = try nullableArrayCount(flexible: flexible, minimumSize: size) else {
            return nil
        }
        var list: [T] = []
        // Reserving the full count is safe, because it was checked against the remaining input.
        list.reserveCapacity(count)
        for _ in 0..<count { list.append(try integer()) }
        return list
    }

    @inlinable
    public mutating func integers<T: FixedWidthInteger>(
        _ field: String, flexible: Bool
    ) throws(DecodeError) -> [T] {
        let list: [T]? = try nullableIntegers(flexible: flexible)
        guard let list else { throw .unexpectedNull(field) }
        return list
    }

    public mutating func nullableUuids(flexible: Bool) throws(DecodeError) -> [UUID]? {
        guard let count = try nullableArrayCount(flexible: flexible, minimumSize: 16) else {
            return nil
        }
        var list: [UUID] = []
        list.reserveCapacity(count)
        for _ in 0..<count { list.append(try uuid()) }
        return list
    }

    public mutating func uuids(_ field: String, flexible: Bool) throws(DecodeError) -> [UUID] {
        guard let list = try nullableUuids(flexible: flexible) else { throw .unexpectedNull(field) }
        return list
    }

    public mutating func nullableStrings(flexible: Bool) throws(DecodeError) -> [String]? {
        let size = flexible ? 1 : 2
        guard let count = try nullableArrayCount(flexible: flexible, minimumSize: size) else {
            return nil
        }
        var list: [String] = []
        list.reserveCapacity(min(count, Self.reservedElementsMax))
        for _ in 0..<count { list.append(try string("array element", flexible: flexible)) }
        return list
    }

    public mutating func strings(_ field: String, flexible: Bool) throws(DecodeError) -> [String] {
        guard let list = try nullableStrings(flexible: flexible) else {
            throw .unexpectedNull(field)
        }
        return list
    }
}
