/// An error from decoding bytes. Decoders throw it for any malformed input and never trap.
public enum DecodeError: Error, Hashable, Sendable {
    /// The input ended before the value was complete.
    case truncated(needed: Int, available: Int)
    /// A length prefix or element count is out of range.
    case invalidLength(Int)
    /// A varint longer than its type allows.
    case invalidVarint
    /// A string that is not UTF-8.
    case invalidUTF8
    /// A non-nullable field is null. The associated value is the field name.
    case unexpectedNull(String)
    /// A field's value is out of range. The associated value is the field name.
    case invalidValue(String)
    /// More array elements than `ByteReader.elementBudget` in one input.
    case tooManyElements
    /// The message version is not supported by this build.
    case unsupportedVersion(Int)
    /// Bytes left over after a complete value.
    case trailingBytes(Int)
}

extension DecodeError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .truncated(let needed, let available):
            "the input is truncated: \(needed) bytes are needed and \(available) are left"
        case .invalidLength(let length): "invalid length \(length)"
        case .invalidVarint: "a varint is too long"
        case .invalidUTF8: "a string is not valid UTF-8"
        case .unexpectedNull(let field): "\(field) must not be null"
        case .invalidValue(let field): "invalid value for \(field)"
        case .tooManyElements: "too many array elements"
        case .unsupportedVersion(let version): "unsupported version \(version)"
        case .trailingBytes(let count): "\(count) unexpected bytes at the end"
        }
    }
}

/// A bounds-checked cursor over bytes. Integers are big-endian.
///
/// Slices returned by the reader retain the underlying buffer, so they may outlive the reader.
@safe
public struct ByteReader {
    @usableFromInline let storage: ByteStorage
    @usableFromInline let base: UnsafeRawPointer
    @usableFromInline let end: Int
    @usableFromInline var cursor: Int = 0

    /// The number of array elements that may still be decoded. Elements are far larger in memory than on the wire
    /// (where an empty struct is one byte), so the input size alone does not bound memory use.
    public var elementBudget: Int

    /// The length in bytes of the longest protocol string that has been read.
    public var longestString = 0

    /// The limit on the Unicode normalization cost of the decoded strings. Nil for trusted input, such as a stored
    /// record.
    public var normalizationBudget: UnicodeNormalizationBudget?

    /// The default `elementBudget`, which is more than any legitimate request needs.
    public static let elementBudgetDefault = 2_000_000

    @inlinable
    public init(_ bytes: SharedBytes, elementBudget: Int = ByteReader.elementBudgetDefault) {
        storage = bytes.storage
        unsafe base = UnsafeRawPointer(bytes.storage.base + bytes.start)
        end = bytes.count
        self.elementBudget = elementBudget
    }

    /// The number of bytes that have been read.
    @inlinable public var position: Int { cursor }

    /// The number of bytes that remain to be read.
    @inlinable public var remaining: Int { end - cursor }

    @inlinable
    mutating func advance(_ count: Int) throws(DecodeError) -> Int {
        guard count >= 0 else { throw .invalidLength(count) }
        guard count <= end - cursor else {
            throw .truncated(needed: count, available: end - cursor)
        }
        defer { cursor += count }
        return cursor
    }

    /// Reads a fixed-width big-endian integer.
    @inlinable
    public mutating func integer<T: FixedWidthInteger>(
        _ type: T.Type = T.self
    ) throws(DecodeError) -> T {
        let at = try advance(MemoryLayout<T>.size)
        return unsafe T(bigEndian: base.loadUnaligned(fromByteOffset: at, as: T.self))
    }

    @inlinable public mutating func int8() throws(DecodeError) -> Int8 { try integer() }
    @inlinable public mutating func int16() throws(DecodeError) -> Int16 { try integer() }
    @inlinable public mutating func uint16() throws(DecodeError) -> UInt16 { try integer() }
    @inlinable public mutating func int32() throws(DecodeError) -> Int32 { try integer() }
    @inlinable public mutating func uint32() throws(DecodeError) -> UInt32 { try integer() }
    @inlinable public mutating func int64() throws(DecodeError) -> Int64 { try integer() }
    @inlinable public mutating func uint64() throws(DecodeError) -> UInt64 { try integer() }

    /// Reads a one-byte Boolean. Any nonzero value is true.
    @inlinable public mutating func bool() throws(DecodeError) -> Bool {
        try integer(UInt8.self) != 0
    }

    /// Reads an 8-byte IEEE 754 floating-point number.
    @inlinable
    public mutating func float64() throws(DecodeError) -> Double {
        Double(bitPattern: try integer(UInt64.self))
    }

    /// Reads an unsigned varint: up to five groups of seven bits, low group first.
    @inlinable
    public mutating func unsignedVarint() throws(DecodeError) -> UInt32 {
        var value: UInt32 = 0
        var shift: UInt32 = 0
        while true {
            let byte = try integer(UInt8.self)
            if shift == 28, byte > 0x0f { throw .invalidVarint }
            value |= UInt32(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
            if shift > 28 { throw .invalidVarint }
        }
    }

    /// Reads an unsigned varlong: up to ten groups of seven bits, low group first.
    @inlinable
    public mutating func unsignedVarlong() throws(DecodeError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        while true {
            let byte = try integer(UInt8.self)
            if shift == 63, byte > 0x01 { throw .invalidVarint }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 { return value }
            shift += 7
            if shift > 63 { throw .invalidVarint }
        }
    }

    /// The fast path for one- and two-byte varints, which are the most common in records. Returns nil for a longer
    /// varint, or if fewer than two bytes remain.
    @inlinable @inline(__always)
    mutating func shortVarint() -> UInt32? {
        guard end - cursor >= 2 else { return nil }
        let low = UInt32(unsafe base.load(fromByteOffset: cursor, as: UInt8.self))
        guard low >= 0x80 else {
            cursor += 1
            return low
        }
        let high = UInt32(unsafe base.load(fromByteOffset: cursor + 1, as: UInt8.self))
        guard high < 0x80 else { return nil }
        cursor += 2
        return low & 0x7f | high << 7
    }

    /// Reads a zigzag-encoded varint, as used in records.
    @inlinable @inline(__always)
    public mutating func varint() throws(DecodeError) -> Int32 {
        let raw = if let short = shortVarint() { short } else { try unsignedVarint() }
        return Int32(bitPattern: raw >> 1) ^ -Int32(bitPattern: raw & 1)
    }

    /// Reads a zigzag-encoded varlong, as used in records.
    @inlinable @inline(__always)
    public mutating func varlong() throws(DecodeError) -> Int64 {
        let raw = if let short = shortVarint() { UInt64(short) } else { try unsignedVarlong() }
        return Int64(bitPattern: raw >> 1) ^ -Int64(bitPattern: raw & 1)
    }

    /// Peeks at the eight bytes that start `distance` bytes ahead, as a little-endian word. Returns nil if they are out
    /// of bounds.
    @inlinable @inline(__always)
    public func peekUInt64(ahead distance: Int) -> UInt64? {
        guard distance >= 0, distance <= end - cursor - 8 else { return nil }
        return unsafe UInt64(
            littleEndian: base.loadUnaligned(fromByteOffset: cursor + distance, as: UInt64.self))
    }

    /// Reads the next `count` bytes as a slice of the input buffer, without copying them.
    @inlinable
    public mutating func bytes(_ count: Int) throws(DecodeError) -> SharedBytes {
        let at = try advance(count)
        let offset = unsafe UnsafeRawPointer(storage.base).distance(to: base)
        return SharedBytes(storage: storage, start: offset + at, count: count)
    }

    /// Skips `count` bytes.
    @inlinable
    public mutating func skip(_ count: Int) throws(DecodeError) { _ = try advance(count) }

    /// Reads the next `count` bytes as a string. Throws if they are not valid UTF-8.
    @inlinable
    public mutating func string(_ count: Int) throws(DecodeError) -> String {
        let at = try advance(count)
        let text = unsafe UnsafeRawBufferPointer(start: base + at, count: count)
        guard let string = unsafe String(validating: text, as: UTF8.self) else {
            throw .invalidUTF8
        }
        return string
    }

    /// Reads the next `count` bytes as text, replacing invalid UTF-8 with U+FFFD.
    @inlinable
    public mutating func repairedString(_ count: Int) throws(DecodeError) -> String {
        let at = try advance(count)
        let text = unsafe UnsafeRawBufferPointer(start: base + at, count: count)
        return unsafe String(decoding: text, as: UTF8.self)
    }

    /// Validates an array's element count before the caller allocates for it. Each element needs at least `minimumSize`
    /// (1 or more) of the remaining bytes, and all arrays in one input share `elementBudget`.
    @inlinable
    public mutating func reserve(elements count: Int, minimumSize: Int = 1) throws(DecodeError) {
        guard count >= 0 else { throw .invalidLength(count) }
        guard count <= remaining / max(minimumSize, 1) else {
            throw .truncated(needed: count, available: remaining)
        }
        guard count <= elementBudget else { throw .tooManyElements }
        elementBudget -= count
    }

    /// Throws if the input has unread bytes.
    @inlinable
    public func finish() throws(DecodeError) {
        if remaining > 0 { throw .trailingBytes(remaining) }
    }
}
