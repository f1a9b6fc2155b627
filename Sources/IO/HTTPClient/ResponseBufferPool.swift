internal import Bytes

/// A pool that reuses the buffers of large HTTP response bodies (docs/design/tiered-storage.md). Without the pool, each
/// buffer of 4 MiB or more would cost a new `mmap` call in the allocator.
struct ResponseBufferPool {
    static let shared = ResponseBufferPool()

    /// The sizes of the bodies whose buffers are reused. The upper bound admits 8 MiB of encrypted chunks.
    static let bodySizes = (4 << 20)...(9 << 20)
    static let buffersMax = 64
    static let freeBuffersMax = 4
    /// Capacities are multiples of this size, so that bodies of similar sizes can use the same buffer.
    private static let capacityStep = 512 << 10

    private let pool = BufferPool(buffersMax: buffersMax, freeBuffersMax: freeBuffersMax)

    /// The number of buffers in the pool, whether they are free or in use.
    var count: Int { pool.count }

    /// Returns a buffer with a capacity of at least `size` bytes, which no other caller uses. Its contents are
    /// undefined. A call for a body of any size releases the free buffers beyond `freeBuffersMax`.
    func buffer(forBytes size: Int) -> ByteStorage {
        let isPooled = Self.bodySizes.contains(size)
        let steps = isPooled ? (size + Self.capacityStep - 1) / Self.capacityStep : 0
        let pooled = pool.buffers(isPooled ? 1 : 0, capacity: steps * Self.capacityStep)
        return pooled.first ?? ByteStorage(capacity: size)
    }
}
