internal import Bytes
internal import Glibc
internal import Ports

/// A decoder that splits a byte stream into frames and reads directly into each frame's final buffer. Kafka's
/// equivalent is `NetworkReceive`.
///
/// An incomplete frame gets a dedicated buffer, and subsequent reads fill that buffer directly. Only the part that was
/// already read into the shared read buffer is copied. The length prefix is untrusted, so the buffer grows in
/// proportion to the bytes actually received, for this frame or for the longest earlier one.
struct FrameReader {
    /// The cap on a dedicated buffer's initial size, regardless of the declared frame length. Most produce requests
    /// fit. Pages that are never written consume no memory.
    static let firstBlockMax = 1 << 20
    /// The factor by which an incomplete frame's buffer grows when it is full, up to the frame length.
    static let growth = 4
    /// The number of missing bytes from which an incomplete frame counts as large. A read then uses only
    /// `arenaShareOfLarge` bytes of the shared read buffer, because the next frame is probably large too and would have
    /// to be copied out of that buffer.
    static let largeRest = 64 << 10
    static let arenaShareOfLarge = 16 << 10
    static let prefixLength = 4

    private var framing: Framing
    /// The bytes of an incomplete length prefix.
    private var prefix: UInt32 = 0
    private var prefixCount = 0
    /// The dedicated buffer of the incomplete frame, or nil until its length prefix has been read.
    private var storage: ByteStorage?
    private var filled = 0
    private var length = 0
    private var startedFrameLength: Int?
    /// Whether the last frame was larger than the shared read buffer, in which case the next one probably is too.
    private var wasLong = false
    /// The length of the longest frame completed in a dedicated buffer. Fetch responses tend to have similar sizes, and
    /// growing the buffer each time would copy most of each response.
    private var longest = 0

    init(_ framing: Framing) { self.framing = framing }

    /// Sets the maximum length of subsequent frames. The frame being read is not affected.
    mutating func setLimit(_ limit: Int) {
        if case .lengthPrefixed = framing { framing = .lengthPrefixed(limit: limit) }
    }

    /// Returns the length of a large, incomplete frame that started since the previous call, if any.
    mutating func takeStartedFrameLength() -> Int? { startedFrameLength.take() }

    /// The number of bytes of memory held for an incomplete frame.
    var heldByteCount: Int { storage?.capacity ?? 0 }

    /// The number of bytes that the next read can add to the incomplete frame.
    var missingByteCount: Int { storage.map { $0.capacity - filled } ?? 0 }

    /// Whether no byte of the next frame has been received.
    var isBetweenFrames: Bool { storage == nil && prefixCount == 0 }

    /// The bogus frame length that results from reading a TLS alert as a frame, or nil if the received bytes are not a
    /// TLS alert. A peer that expects TLS sends an alert before it disconnects.
    var lengthOfAlert: Int64? {
        storage != nil && length >> 16 == 0x1503 && filled < 16 ? Int64(length) : nil
    }

    /// The error for a frame length that is negative or exceeds the limit.
    struct InvalidLength: Error { let length: Int64 }

    /// Fills `parts` with one or two buffers for the next read. Returns their count and total size.
    @unsafe
    mutating func prepare(
        _ parts: UnsafeMutablePointer<iovec>, _ arena: inout SharedReadBuffer
    ) -> (count: Int32, size: Int) {
        arena.ensureFreeSpace()
        var share = min(wasLong ? Self.arenaShareOfLarge : arena.freeSpace, arena.readBytesMax)
        var count: Int32 = 0
        var size = 0
        if storage != nil {
            growIfFull()
            guard let storage else { preconditionFailure("an incomplete frame must have a buffer") }
            let freeSpace = storage.capacity - filled
            unsafe parts[0] = iovec(
                iov_base: storage.unsafeMutableBytes.baseAddress.map { unsafe $0 + filled },
                iov_len: freeSpace)
            count = 1
            size = freeSpace
            // Read into the shared buffer only if the dedicated buffer can hold the rest of the frame.
            if storage.capacity < length { share = 0 }
            if freeSpace >= Self.largeRest { share = min(share, Self.arenaShareOfLarge) }
        }
        if share > 0 {
            unsafe parts[Int(count)] = iovec(
                iov_base: arena.block.unsafeMutableBytes.baseAddress.map {
                    unsafe $0 + arena.used
                },
                iov_len: share)
            count += 1
            size += share
        }
        return (count, size)
    }

    private mutating func growIfFull() {
        guard let full = storage, filled == full.capacity else { return }
        let larger = ByteStorage(capacity: min(length, full.capacity * Self.growth))
        // SAFETY: neither buffer is shared, and the new one can hold all bytes of the old one.
        unsafe larger.unsafeMutableBytes.copyMemory(
            from: UnsafeRawBufferPointer(rebasing: full.unsafeMutableBytes[..<filled]))
        storage = larger
    }

    /// Consumes `count` bytes that were read into the buffers from `prepare`, and appends each complete frame to
    /// `frames`.
    mutating func received(
        _ count: Int, _ arena: inout SharedReadBuffer, _ frames: inout [SharedBytes]
    ) throws(InvalidLength) {
        var rest = count
        if let storage {
            let taken = min(rest, storage.capacity - filled)
            filled += taken
            rest -= taken
            if filled == length {
                frames.append(SharedBytes(storage, 0..<length))
                self.storage = nil
                longest = max(longest, length)
            }
        }
        guard rest > 0 else { return }
        let arrived = SharedBytes(arena.block, arena.used..<(arena.used + rest))
        guard case .lengthPrefixed(let limit) = framing else {
            frames.append(arrived)
            arena.use(rest)
            return
        }
        arena.use(try splitFrames(arrived, limit: limit, &frames))
    }

    /// Splits the received bytes into frames. Returns the end offset of the last complete frame.
    private mutating func splitFrames(
        _ arrived: SharedBytes, limit: Int, _ frames: inout [SharedBytes]
    ) throws(InvalidLength) -> Int {
        var at = 0
        var completedEnd = 0
        while true {
            if prefixCount == 0, arrived.count - at >= Self.prefixLength {
                prefix = arrived.integer(at: at)
                at += Self.prefixLength
            } else {
                while prefixCount < Self.prefixLength, at < arrived.count {
                    prefix = prefix << 8 | UInt32(arrived[at])
                    prefixCount += 1
                    at += 1
                }
                guard prefixCount == Self.prefixLength else { return completedEnd }
            }
            let declaredLength = Int(Int32(bitPattern: prefix))
            prefix = 0
            prefixCount = 0
            guard declaredLength >= 0, declaredLength <= limit else {
                throw InvalidLength(length: Int64(declaredLength))
            }
            wasLong = declaredLength > SharedReadBuffer.blockSize
            if arrived.count - at >= declaredLength {
                frames.append(arrived[at..<(at + declaredLength)])
                at += declaredLength
                completedEnd = at
            } else {
                retainPartialFrame(arrived[at..<arrived.count], of: declaredLength)
                return completedEnd
            }
            if at == arrived.count { return completedEnd }
        }
    }

    /// Copies the start of an incomplete frame to a dedicated buffer.
    private mutating func retainPartialFrame(_ beginning: SharedBytes, of declaredLength: Int) {
        let size = min(
            declaredLength, max(Self.firstBlockMax, beginning.count, longest * Self.growth))
        let own = ByteStorage(capacity: size)
        unsafe beginning.withUnsafeBytes { unsafe own.unsafeMutableBytes.copyMemory(from: $0) }
        storage = own
        filled = beginning.count
        length = declaredLength
        if declaredLength > Framing.largeFrameThreshold { startedFrameLength = declaredLength }
    }
}
