internal import Bytes

/// The output buffer for decompression. It grows geometrically, up to one byte above its limit.
///
/// The extra byte distinguishes output of exactly the limit from larger output, because some codecs report the end of
/// the stream only on the next read.
@safe
struct DecompressionBuffer {
    private var storage: ByteStorage
    private(set) var count = 0
    private let limit: Int
    private let codec: CompressionCodec

    /// Allocates an initial buffer of eight times the input size, capped by `maxInitialCapacity` and the limit.
    init(codec: CompressionCodec, inputCount: Int, limit: Int) {
        self.codec = codec
        // Cap the limit so that `limit + 1` cannot overflow.
        self.limit = min(limit, Int.max - 1)
        let guess = min(max(inputCount, 256) * 8, Self.maxInitialCapacity)
        storage = ByteStorage(capacity: min(guess, self.limit + 1))
    }

    /// The maximum initial size of the decompression buffer in bytes.
    static let maxInitialCapacity = 2 << 20

    /// The capacity at which the buffer stops doubling and grows to its size limit in one step. Doubling briefly needs
    /// two copies of the output, whereas reserved pages cost no memory until they are written.
    private static let maxDoublingCapacity = 16 << 20
    /// The largest decompression size limit for which the buffer reserves all its address space in one step.
    private static let maxReservedCapacity = 1 << 30

    /// Returns the number of bytes that can be written at `cursor`, growing the buffer if it is full. Never returns
    /// zero.
    mutating func writableBytes() throws(CompressionError) -> Int {
        if count > limit { throw .limitExceeded(codec, limit: limit) }
        if count == storage.capacity { grow() }
        return storage.capacity - count
    }

    private mutating func grow() {
        let isLast =
            storage.capacity > limit / 2
            || storage.capacity >= Self.maxDoublingCapacity && limit <= Self.maxReservedCapacity
        // Small buffers grow faster, because copying repetitive data takes as long as decompressing it.
        let factor = storage.capacity < Self.maxInitialCapacity / 4 ? 4 : 2
        let capacity = isLast ? limit + 1 : min(storage.capacity * factor, limit + 1)
        let larger = ByteStorage(capacity: max(capacity, 1))
        // SAFETY: both buffers are at least `count` bytes long, and the new one is not shared yet.
        unsafe larger.unsafeMutableBytes.copyMemory(
            from: UnsafeRawBufferPointer(rebasing: storage.unsafeMutableBytes[..<count]))
        storage = larger
    }

    /// The address at which the next byte is written.
    var cursor: UnsafeMutableRawPointer {
        guard let base = unsafe storage.unsafeMutableBytes.baseAddress else {
            preconditionFailure("the buffer has no base address")
        }
        // SAFETY: count <= capacity, and the caller writes no more than `writableBytes()` bytes.
        return unsafe base + count
    }

    /// Advances the write position past the bytes that a codec wrote at `cursor`.
    mutating func advanceCursor(_ bytes: Int) {
        precondition(bytes >= 0 && bytes <= storage.capacity - count, "write exceeds the buffer")
        count += bytes
    }

    /// Returns the bytes that have been written from the position `start` on.
    func written(from start: Int) -> SharedBytes { SharedBytes(storage, start..<count) }

    /// Returns the decompressed bytes. Throws `limitExceeded` if they exceed the buffer's size limit.
    func finish() throws(CompressionError) -> SharedBytes {
        guard count <= limit else { throw .limitExceeded(codec, limit: limit) }
        return SharedBytes(storage, 0..<count)
    }
}
