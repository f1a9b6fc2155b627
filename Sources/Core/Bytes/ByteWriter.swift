/// A growable byte buffer with a single owner, which becomes a `SharedBytes` without a copy. Integers are big-endian.
@safe
@frozen
public struct ByteWriter: ~Copyable {
    @usableFromInline var storage: ByteStorage
    /// The cached base address and capacity of `storage`.
    @usableFromInline var base: UnsafeMutableRawPointer
    @usableFromInline var capacity: Int

    /// The number of bytes written so far.
    public private(set) var count: Int {
        @inlinable get { written }
        set { written = newValue }
    }
    @usableFromInline var written: Int = 0

    /// The size limit of the buffer. Beyond it, the writer counts bytes without storing them. Once `discardedCount` is
    /// positive, the contents are meaningless and only `measuredCount` is valid.
    public var retainedMax = Int.max
    /// The encoded size in bytes at which encoders stop writing, so that measuring an oversized message takes bounded
    /// time.
    public var measuredMax = Int.max
    /// The number of bytes that were counted but not kept because of `retainedMax`.
    public private(set) var discardedCount = 0

    /// The total number of bytes written, including discarded ones.
    public var measuredCount: Int { discardedCount + written }

    /// Adds `count` to the writer's measured size without storing any bytes.
    public mutating func discard(_ count: Int) { discardedCount += count }

    /// Creates an empty writer with an initial capacity of `capacity` bytes.
    @inlinable
    public init(capacity: Int = 256) {
        let initialCapacity = max(capacity, 16)
        storage = ByteStorage(capacity: initialCapacity)
        unsafe base = storage.base
        self.capacity = initialCapacity
    }

    /// Returns the written bytes without copying them.
    @inlinable
    public consuming func finish() -> SharedBytes {
        SharedBytes(storage: storage, start: 0, count: written)
    }

    @inlinable
    mutating func writePointer(for extra: Int) -> UnsafeMutableRawPointer {
        if written + extra > capacity { grow(by: extra) }
        return unsafe base + written
    }

    @usableFromInline
    mutating func grow(by extra: Int) {
        if written + extra > retainedMax {
            discardedCount += written
            written = 0
            if extra <= capacity { return }
        }
        let size = max(capacity * 2, written + extra)
        let larger = ByteStorage(capacity: size)
        unsafe larger.base.copyMemory(from: base, byteCount: written)
        storage = larger
        unsafe base = larger.base
        capacity = size
    }

    /// Writes a fixed-width big-endian integer.
    @inlinable
    public mutating func integer<T: FixedWidthInteger>(_ value: T) {
        unsafe writePointer(for: MemoryLayout<T>.size).storeBytes(of: value.bigEndian, as: T.self)
        written += MemoryLayout<T>.size
    }

    @inlinable public mutating func int8(_ value: Int8) { integer(value) }
    @inlinable public mutating func int16(_ value: Int16) { integer(value) }
    @inlinable public mutating func uint16(_ value: UInt16) { integer(value) }
    @inlinable public mutating func int32(_ value: Int32) { integer(value) }
    @inlinable public mutating func uint32(_ value: UInt32) { integer(value) }
    @inlinable public mutating func int64(_ value: Int64) { integer(value) }
    @inlinable public mutating func uint64(_ value: UInt64) { integer(value) }
    @inlinable public mutating func bool(_ value: Bool) { integer(value ? 1 : 0 as UInt8) }
    @inlinable public mutating func float64(_ value: Double) { integer(value.bitPattern) }

    /// Writes an unsigned varint: groups of seven bits, low group first.
    @inlinable
    public mutating func unsignedVarint(_ value: UInt32) {
        var rest = value
        while rest >= 0x80 {
            integer(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        integer(UInt8(truncatingIfNeeded: rest))
    }

    /// Writes an unsigned varlong: groups of seven bits, low group first.
    @inlinable
    public mutating func unsignedVarlong(_ value: UInt64) {
        var rest = value
        while rest >= 0x80 {
            integer(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        integer(UInt8(truncatingIfNeeded: rest))
    }

    /// Writes a zigzag-encoded varint, as used in records.
    @inlinable
    public mutating func varint(_ value: Int32) {
        unsignedVarint(UInt32(bitPattern: (value << 1) ^ (value >> 31)))
    }

    /// Writes a zigzag-encoded varlong, as used in records.
    @inlinable
    public mutating func varlong(_ value: Int64) {
        unsignedVarlong(UInt64(bitPattern: (value << 1) ^ (value >> 63)))
    }

    /// Appends a copy of `bytes`.
    @inlinable
    public mutating func bytes(_ bytes: SharedBytes) {
        unsafe bytes.withUnsafeBytes { unsafe raw($0) }
    }

    /// Appends a copy of `bytes`.
    @inlinable
    public mutating func bytes(_ bytes: [UInt8]) {
        unsafe bytes.withUnsafeBytes { unsafe raw($0) }
    }

    /// Appends a copy of the bytes in `source`.
    @inlinable
    public mutating func raw(_ source: UnsafeRawBufferPointer) {
        guard source.count > 0 else { return }
        let target = unsafe UnsafeMutableRawBufferPointer(
            start: writePointer(for: source.count), count: source.count)
        unsafe target.copyMemory(from: source)
        written += source.count
    }

    /// Writes the UTF-8 bytes of `text` without a length prefix.
    @inlinable
    public mutating func utf8(_ text: String) {
        var text = text
        text.withUTF8 { unsafe raw(UnsafeRawBufferPointer($0)) }
    }

    /// Writes `count` zero bytes, usually as a placeholder for a length that is not known yet.
    @inlinable
    public mutating func zeros(_ count: Int) {
        unsafe writePointer(for: count).initializeMemory(as: UInt8.self, repeating: 0, count: count)
        written += count
    }

    /// Overwrites an integer written earlier. Traps if the position is outside the written bytes.
    @inlinable
    public mutating func overwrite<T: FixedWidthInteger>(_ value: T, at index: Int) {
        precondition(
            index >= 0 && index + MemoryLayout<T>.size <= written,
            "out of bounds of the written bytes")
        unsafe base.storeBytes(of: value.bigEndian, toByteOffset: index, as: T.self)
    }

    /// Discards everything after the first `count` bytes.
    @inlinable
    public mutating func truncate(to count: Int) {
        precondition(count >= 0 && count <= written, "cannot truncate beyond the written bytes")
        written = count
    }

    /// Returns the CRC-32C of the written bytes in `range`.
    public func crc32c(_ range: Range<Int>) -> UInt32 {
        precondition(range.upperBound <= written, "out of bounds of the written bytes")
        return unsafe CRC32C.checksum(
            UnsafeRawBufferPointer(start: base + range.lowerBound, count: range.count))
    }
}
