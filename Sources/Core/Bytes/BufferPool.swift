internal import Synchronization

/// A pool that reuses large buffers. Any thread may use the pool.
///
/// The allocator returns large amounts of freed memory to the kernel, so filling a new buffer causes a page fault for
/// every page. The pool keeps a reference to each buffer that it has handed out. A buffer is free when no other
/// reference to the buffer remains.
public final class BufferPool: Sendable {
    private let buffersMax: Int
    private let freeBuffersMax: Int
    private let buffers = Mutex<[ByteStorage]>([])

    /// - Parameters:
    ///   - buffersMax: The maximum number of buffers that the pool refers to. Further buffers are not reused.
    ///   - freeBuffersMax: The maximum number of free buffers that remain in the pool after each request for buffers.
    public init(buffersMax: Int, freeBuffersMax: Int) {
        (self.buffersMax, self.freeBuffersMax) = (buffersMax, freeBuffersMax)
    }

    /// The number of buffers in the pool, whether they are free or in use.
    public var count: Int { buffers.withLock { $0.count } }

    /// Returns `count` buffers of `capacity` bytes, which no other caller uses. Their contents are undefined.
    public func buffers(_ count: Int, capacity: Int) -> [ByteStorage] {
        // The surplus buffers are deallocated when this method returns, after the lock has been released.
        var free: [ByteStorage] = []
        return buffers.withLock { buffers in
            for index in buffers.indices.reversed() where buffers[index].isUnshared() {
                free.append(buffers.remove(at: index))
            }
            let taken = (0..<count).map { _ in
                free.firstIndex { $0.capacity == capacity }.map { free.remove(at: $0) }
                    ?? ByteStorage(capacity: capacity)
            }
            buffers += taken.prefix(buffersMax - buffers.count)
            buffers += free.prefix(min(freeBuffersMax, buffersMax - buffers.count))
            return taken
        }
    }

    /// Copies `bytes` into consecutive buffers of `pieceBytes` bytes. A shorter last piece does not come from the pool.
    public func copy(_ bytes: SharedBytes, inPiecesOf pieceBytes: Int) -> [SharedBytes] {
        var rest = bytes
        let pieces = buffers(bytes.count / pieceBytes, capacity: pieceBytes).map { buffer in
            // SAFETY: the buffer has the size of the source, and no other caller uses the buffer.
            unsafe rest[0..<pieceBytes].withUnsafeBytes {
                unsafe buffer.unsafeMutableBytes.copyMemory(from: $0)
            }
            rest = rest.suffix(from: pieceBytes)
            return SharedBytes(buffer, 0..<pieceBytes)
        }
        return rest.isEmpty ? pieces : pieces + [rest.detached()]
    }
}
