internal import Bytes

/// The read buffer shared by all connections on one event loop.
///
/// An idle connection therefore needs no read buffer. Frames that arrive complete are slices of this buffer. If no
/// slice is retained, the buffer is reused from the start and stays in the CPU cache. Otherwise reads continue after
/// the last slice until the buffer is used up.
struct SharedReadBuffer {
    /// The buffer size. It bounds both a single read and the memory that one retained small frame can pin.
    static let blockSize = 256 << 10
    /// A new buffer is allocated when fewer than this many bytes are free.
    static let freeSpaceMin = 64 << 10

    private(set) var block = ByteStorage(capacity: SharedReadBuffer.blockSize)
    private(set) var used = 0
    /// The maximum number of bytes that one read adds to the buffer.
    var readBytesMax = SharedReadBuffer.blockSize

    /// Ensures that at least `freeSpaceMin` bytes are free for the next read.
    mutating func ensureFreeSpace() {
        if Self.blockSize - used < Self.freeSpaceMin {
            block = ByteStorage(capacity: Self.blockSize)
            used = 0
        }
    }

    /// The number of free bytes after the used part.
    var freeSpace: Int { Self.blockSize - used }

    /// Marks the next `count` bytes of the buffer as used by received frames.
    mutating func use(_ count: Int) {
        precondition(count <= freeSpace, "the byte count exceeds the buffer's free space")
        used += count
    }

    /// Resets the buffer to its start if no slice of it is retained.
    mutating func recycle() {
        if used > 0, block.isUnshared() { used = 0 }
    }
}
