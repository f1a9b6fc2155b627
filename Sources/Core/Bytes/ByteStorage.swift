/// A reference-counted block of raw memory.
///
/// Network frames, record batches and encoded responses are stored in such blocks and passed around as `SharedBytes`
/// slices, without copying. The bytes follow the object header, so each block takes a single allocation.
@safe
public struct ByteStorage: @unchecked Sendable {
    // SAFETY: the bytes are valid as long as the buffer lives, which every slice holds. Writers exist only before the
    // block is shared (`ByteWriter`) or where the caller is its single user (`SharedBytes.overwrite`).
    @usableFromInline var buffer: ManagedBuffer<Header, UInt8>

    /// The buffer header. It is two words long, so that the bytes after it are 16-byte aligned.
    @usableFromInline
    struct Header {
        @usableFromInline let capacity: Int
        @usableFromInline let unused = 0

        @inlinable init(capacity: Int) { self.capacity = capacity }
    }

    /// Allocates a buffer of `capacity` uninitialized bytes.
    @inlinable
    public init(capacity: Int) {
        buffer = .create(minimumCapacity: capacity) { _ in Header(capacity: capacity) }
    }

    /// The size of the buffer in bytes.
    @inlinable public var capacity: Int { buffer.header.capacity }

    @inlinable var base: UnsafeMutableRawPointer {
        unsafe buffer.withUnsafeMutablePointerToElements { UnsafeMutableRawPointer($0) }
    }

    /// Returns true if this is the only reference to the buffer.
    public mutating func isUnshared() -> Bool { isKnownUniquelyReferenced(&buffer) }

    /// The raw memory of the whole buffer, for modules that call the kernel or a compression library.
    @inlinable
    public var unsafeMutableBytes: UnsafeMutableRawBufferPointer {
        unsafe UnsafeMutableRawBufferPointer(start: base, count: capacity)
    }
}
