internal import Bytes
internal import CLZ4

/// The LZ4 codec. It writes frames with independent 64 KiB blocks, no content size and no block checksums, which is the
/// only variant that every Kafka client reads.
enum LZ4 {
    static func compress(_ bytes: SharedBytes, level: Int) throws(CompressionError) -> SharedBytes {
        var preferences = LZ4F_preferences_t()
        preferences.frameInfo.blockSizeID = LZ4F_max64KB
        preferences.frameInfo.blockMode = LZ4F_blockIndependent
        preferences.compressionLevel = libraryLevel(level)
        let bound = unsafe LZ4F_compressFrameBound(bytes.count, &preferences)
        let storage = ByteStorage(capacity: bound)
        // SAFETY: the library writes at most `bound` bytes into a block of that size and reads
        // `bytes`.
        let written = unsafe bytes.withUnsafeBytes { input in
            unsafe LZ4F_compressFrame(
                storage.unsafeMutableBytes.baseAddress, bound, input.baseAddress, input.count,
                &preferences)
        }
        guard LZ4F_isError(written) == 0 else {
            throw .libraryFailed(.lz4, code: written)
        }
        return SharedBytes(storage, 0..<written)
    }

    /// Compresses `bytes` to one LZ4 block without a frame.
    static func compressRaw(_ bytes: SharedBytes) throws(CompressionError) -> SharedBytes {
        guard bytes.count <= LZ4_MAX_INPUT_SIZE else {
            throw .limitExceeded(.lz4, limit: Int(LZ4_MAX_INPUT_SIZE))
        }
        let bound = LZ4_compressBound(Int32(bytes.count))
        let storage = ByteStorage(capacity: Int(bound))
        // SAFETY: the library reads `bytes`, and writes at most `bound` bytes into a buffer of that size.
        let written = unsafe bytes.withUnsafeBytes { input in
            unsafe LZ4_compress_default(
                input.bindMemory(to: CChar.self).baseAddress,
                storage.unsafeMutableBytes.bindMemory(to: CChar.self).baseAddress,
                Int32(input.count), bound)
        }
        guard written > 0 else { throw .libraryFailed(.lz4, code: Int(written)) }
        return SharedBytes(storage, 0..<Int(written))
    }

    /// Decompresses one LZ4 block without a frame. A byte of a block expands to at most 255 bytes.
    static func decompressRaw(_ bytes: SharedBytes, size: Int) throws(CompressionError)
        -> SharedBytes
    {
        guard size >= 0, size <= min(bytes.count * 255, Int(LZ4_MAX_INPUT_SIZE)) else {
            throw .corrupt(.lz4)
        }
        let storage = ByteStorage(capacity: size)
        // SAFETY: the library reads `bytes`, and writes at most `size` bytes into a buffer of that size.
        let written = unsafe bytes.withUnsafeBytes { input in
            unsafe LZ4_decompress_safe(
                input.bindMemory(to: CChar.self).baseAddress,
                storage.unsafeMutableBytes.bindMemory(to: CChar.self).baseAddress,
                Int32(input.count), Int32(size))
        }
        guard written == size else { throw .corrupt(.lz4) }
        return SharedBytes(storage, 0..<size)
    }

    /// Converts Kafka's LZ4 compression level to the LZ4 library's level. Kafka uses the fast compressor at its default
    /// level 9, and the high-compression one otherwise. The library uses high compression from level 3 and caps the
    /// level at 12.
    private static func libraryLevel(_ level: Int) -> Int32 {
        level == 9 ? 0 : Int32(max(level, 3))
    }

    static func decompress(_ bytes: SharedBytes, limit: Int) throws(CompressionError) -> SharedBytes
    {
        try unsafe bytes.withUnsafeBytes { input throws(CompressionError) in
            var context: OpaquePointer?
            let opened = unsafe LZ4F_createDecompressionContext(&context, UInt32(LZ4F_VERSION))
            guard LZ4F_isError(opened) == 0 else {
                throw .libraryFailed(.lz4, code: opened)
            }
            // SAFETY: the context was created above and is freed exactly once.
            defer { unsafe _ = LZ4F_freeDecompressionContext(context) }
            var output = DecompressionBuffer(codec: .lz4, inputCount: input.count, limit: limit)
            var consumed = 0
            // A hint of 0 means that a frame has just ended. Input that ends in any other state is truncated.
            var hint = 1
            while consumed < input.count || hint != 0 {
                var produced = try output.writableBytes()
                let writableBytes = produced
                var taken = input.count - consumed
                // SAFETY: `produced` bytes are writable at `cursor`, and `taken` bytes of input remain.
                hint = unsafe LZ4F_decompress(
                    context, output.cursor, &produced,
                    input.baseAddress.map { unsafe $0 + consumed },
                    &taken, nil)
                guard LZ4F_isError(hint) == 0 else { throw .corrupt(.lz4) }
                output.advanceCursor(produced)
                consumed += taken
                let isStuck = consumed == input.count && produced < writableBytes && hint != 0
                if isStuck { throw .truncated(.lz4) }
                if taken == 0, produced == 0 { throw .corrupt(.lz4) }
            }
            return try output.finish()
        }
    }
}
