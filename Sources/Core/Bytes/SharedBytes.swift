/// An immutable slice of a reference-counted buffer. It is three words in size and cheap to pass and to slice.
///
/// Slicing and copying cost one retain. The bytes never change while they are shared; see `overwrite` for in-place
/// updates.
public struct SharedBytes: Sendable {
    @usableFromInline let storage: ByteStorage
    @usableFromInline let start: Int

    /// The length of the slice in bytes.
    public let count: Int

    @inlinable
    init(storage: ByteStorage, start: Int, count: Int) {
        self.storage = storage
        self.start = start
        self.count = count
    }

    /// Creates a slice of the bytes in `range` of a buffer. Traps if the range is out of bounds.
    @inlinable
    public init(_ storage: ByteStorage, _ range: Range<Int>) {
        precondition(range.lowerBound >= 0, "slice start is out of bounds")
        precondition(range.upperBound <= storage.capacity, "slice end is out of bounds")
        self.init(storage: storage, start: range.lowerBound, count: range.count)
    }

    /// The empty slice.
    public static let empty = SharedBytes(storage: ByteStorage(capacity: 0), start: 0, count: 0)

    /// Copies `bytes` into a new buffer.
    public init(_ bytes: some Collection<UInt8>) {
        let storage = ByteStorage(capacity: bytes.count)
        // SAFETY: the storage's capacity covers all bytes. A block copy is far faster than iterating a collection.
        let copied: Void? = bytes.withContiguousStorageIfAvailable {
            unsafe storage.unsafeMutableBytes.copyMemory(from: UnsafeRawBufferPointer($0))
        }
        if copied == nil {
            _ = unsafe storage.unsafeMutableBytes.initializeMemory(as: UInt8.self, from: bytes)
        }
        self.init(storage: storage, start: 0, count: bytes.count)
    }

    /// Creates a copy of the bytes in `source`.
    public init(copying source: UnsafeRawBufferPointer) {
        let storage = ByteStorage(capacity: source.count)
        unsafe storage.unsafeMutableBytes.copyMemory(from: source)
        self.init(storage: storage, start: 0, count: source.count)
    }

    /// Copies the UTF-8 bytes of `text` into a new buffer.
    public init(utf8 text: String) {
        var text = text
        self = text.withUTF8 { unsafe SharedBytes(copying: UnsafeRawBufferPointer($0)) }
    }

    /// Concatenates `pieces` in a new buffer. A single piece is not copied.
    public init(joining pieces: [SharedBytes]) {
        if pieces.count == 1 {
            self = pieces[0]
            return
        }
        var writer = ByteWriter(capacity: pieces.reduce(0) { $0 + $1.count })
        for piece in pieces { writer.bytes(piece) }
        self = writer.finish()
    }

    @inlinable public var isEmpty: Bool { count == 0 }

    /// The byte at `index`, counted from the start of the slice.
    @inlinable
    public subscript(index: Int) -> UInt8 {
        precondition(index >= 0 && index < count, "index is out of bounds")
        return unsafe storage.base.load(fromByteOffset: start + index, as: UInt8.self)
    }

    /// Returns a sub-slice. Traps if the range is out of bounds.
    @inlinable
    public subscript(range: Range<Int>) -> SharedBytes {
        precondition(range.lowerBound >= 0, "slice start is out of bounds")
        precondition(range.upperBound <= count, "slice end is out of bounds")
        return SharedBytes(
            storage: storage, start: start + range.lowerBound, count: range.count)
    }

    /// Returns the sub-slice from `index` to the end.
    @inlinable
    public func suffix(from index: Int) -> SharedBytes { self[index..<count] }

    /// Reads a big-endian integer at `index`. Traps if it is out of bounds, so check `count` first.
    @inlinable
    public func integer<T: FixedWidthInteger>(at index: Int, as type: T.Type = T.self) -> T {
        precondition(
            index >= 0 && index + MemoryLayout<T>.size <= count, "integer is out of bounds")
        return unsafe T(
            bigEndian: storage.base.loadUnaligned(fromByteOffset: start + index, as: T.self))
    }

    /// Overwrites a big-endian integer in place.
    ///
    /// The caller must have exclusive access to these bytes, as the owner of a request frame has before it shares them.
    /// The leader uses this to set a batch's offset and epoch without copying the batch.
    @inlinable
    public func overwrite<T: FixedWidthInteger>(_ value: T, at index: Int) {
        precondition(
            index >= 0 && index + MemoryLayout<T>.size <= count, "integer is out of bounds")
        unsafe storage.base.storeBytes(
            of: value.bigEndian, toByteOffset: start + index, as: T.self)
    }

    /// Calls `body` with a pointer to the bytes, which is valid only during the call.
    @inlinable
    public func withUnsafeBytes<R, E: Error>(
        _ body: (UnsafeRawBufferPointer) throws(E) -> R
    ) throws(E) -> R {
        try unsafe body(UnsafeRawBufferPointer(start: storage.base + start, count: count))
    }

    /// A copy of the bytes as an array.
    public var array: [UInt8] { unsafe withUnsafeBytes { unsafe [UInt8]($0) } }

    /// Returns the CRC-32C of the bytes in `range`. Pass a previous result as `from` to continue that checksum.
    public func crc32c(_ range: Range<Int>, from: UInt32 = 0) -> UInt32 {
        unsafe self[range].withUnsafeBytes { unsafe CRC32C.checksum($0, from: from) }
    }

    /// The bytes as a string, or nil if they are not valid UTF-8.
    public var utf8: String? {
        unsafe withUnsafeBytes { bytes in
            unsafe String(validating: bytes.assumingMemoryBound(to: UInt8.self), as: UTF8.self)
        }
    }

    /// Returns a copy in a new buffer, so that a small slice does not keep a large buffer alive.
    public func detached() -> SharedBytes {
        unsafe withUnsafeBytes { unsafe SharedBytes(copying: $0) }
    }
}

extension SharedBytes: Hashable {
    public static func == (a: SharedBytes, b: SharedBytes) -> Bool {
        guard a.count == b.count else { return false }
        guard a.count >= 8 else { return (0..<a.count).allSatisfy { a[$0] == b[$0] } }
        func isEqualWord(at index: Int) -> Bool {
            a.integer(at: index, as: UInt64.self) == b.integer(at: index, as: UInt64.self)
        }
        // The last word can overlap the word before it.
        return stride(from: 0, to: a.count - 8, by: 8).allSatisfy(isEqualWord)
            && isEqualWord(at: a.count - 8)
    }

    public func hash(into hasher: inout Hasher) {
        unsafe withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
    }
}

extension SharedBytes: ExpressibleByArrayLiteral {
    public init(arrayLiteral elements: UInt8...) { self.init(elements) }
}

extension SharedBytes: CustomStringConvertible {
    public var description: String { "\(count) bytes" }
}
