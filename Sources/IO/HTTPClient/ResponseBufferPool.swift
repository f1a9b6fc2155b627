internal import Bytes
internal import Synchronization

/// A pool that reuses the buffers of large response bodies (decision 0295).
///
/// The allocator maps each buffer of 4 MiB or more from the kernel, so filling a new buffer causes a page fault for
/// every page. The pool keeps a reference to each buffer that it has returned. A buffer is free when no other
/// reference to it remains. Every call of `buffer(forBytes:)` releases the free buffers beyond `freeBuffersMax`.
final class ResponseBufferPool: Sendable {
    static let shared = ResponseBufferPool()

    /// The sizes of the bodies whose buffers are reused. The upper bound admits 8 MiB of encrypted chunks.
    static let bodySizes = (4 << 20)...(9 << 20)
    /// The maximum number of buffers that the pool refers to. Further buffers are not reused.
    static let buffersMax = 64
    /// The maximum number of free buffers that remain in the pool after a call of `buffer(forBytes:)`.
    static let freeBuffersMax = 4
    /// Capacities are multiples of this size, so that bodies of similar sizes can use the same buffer.
    private static let capacityStep = 512 << 10

    private let buffers = Mutex<[ByteStorage]>([])

    /// The number of buffers in the pool, whether they are free or in use.
    var count: Int { buffers.withLock { $0.count } }

    /// Returns a buffer with a capacity of at least `size` bytes, which no other caller uses. Its contents are
    /// undefined.
    func buffer(forBytes size: Int) -> ByteStorage {
        // The surplus buffers are deallocated when this method returns, after the lock has been released.
        var free: [ByteStorage] = []
        return buffers.withLock { buffers in
            for index in buffers.indices.reversed() where buffers[index].isUnshared() {
                free.append(buffers.remove(at: index))
            }
            defer {
                buffers += free.prefix(min(Self.freeBuffersMax, Self.buffersMax - buffers.count))
            }
            guard Self.bodySizes.contains(size) else { return ByteStorage(capacity: size) }
            let capacity = (size + Self.capacityStep - 1) / Self.capacityStep * Self.capacityStep
            let reused = free.firstIndex { $0.capacity == capacity }.map { free.remove(at: $0) }
            let buffer = reused ?? ByteStorage(capacity: capacity)
            if buffers.count < Self.buffersMax { buffers.append(buffer) }
            return buffer
        }
    }
}
