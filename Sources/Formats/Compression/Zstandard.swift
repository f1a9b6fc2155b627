internal import Bytes
internal import CZstd

/// The zstd codec (KIP-110). Concatenated frames are read as one stream.
enum Zstandard {
    static func compress(_ bytes: SharedBytes, level: Int) throws(CompressionError) -> SharedBytes {
        let bound = ZSTD_compressBound(bytes.count)
        let storage = ByteStorage(capacity: bound)
        // SAFETY: the library writes at most `bound` bytes into a block of that size and reads
        // `bytes`.
        let written = try unsafe ZstandardContextPool.compression.withContext { context in
            unsafe bytes.withUnsafeBytes { input in
                unsafe ZSTD_compressCCtx(
                    context, storage.unsafeMutableBytes.baseAddress, bound, input.baseAddress,
                    input.count, Int32(level))
            }
        }
        guard ZSTD_isError(written) == 0 else {
            throw .libraryFailed(.zstd, code: written)
        }
        return SharedBytes(storage, 0..<written)
    }

    static func decompress(_ bytes: SharedBytes, limit: Int) throws(CompressionError) -> SharedBytes
    {
        try unsafe ZstandardContextPool.decompression.withContext {
            context throws(CompressionError) in
            unsafe _ = ZSTD_DCtx_reset(context, ZSTD_reset_session_only)
            return try unsafe decompress(bytes, limit: limit, with: context)
        }
    }

    private static func decompress(_ bytes: SharedBytes, limit: Int, with context: OpaquePointer)
        throws(CompressionError) -> SharedBytes
    {
        try unsafe bytes.withUnsafeBytes { input throws(CompressionError) in
            var source = unsafe ZSTD_inBuffer(src: input.baseAddress, size: input.count, pos: 0)
            var output = DecompressionBuffer(codec: .zstd, inputCount: input.count, limit: limit)
            // A hint of 0 means that a frame has just ended. Input that ends in any other state is truncated.
            var hint = 1
            while unsafe source.pos < source.size || hint != 0 {
                let writableBytes = try output.writableBytes()
                let before = unsafe source.pos
                // SAFETY: `writableBytes` bytes are writable at `cursor`. The library's window is at most 128 MiB, its
                // default, and only the filled part is touched.
                var target = unsafe ZSTD_outBuffer(dst: output.cursor, size: writableBytes, pos: 0)
                hint = unsafe ZSTD_decompressStream(context, &target, &source)
                guard ZSTD_isError(hint) == 0 else { throw .corrupt(.zstd) }
                let produced = unsafe target.pos
                output.advanceCursor(produced)
                let isStuck =
                    unsafe source.pos == source.size && produced < writableBytes && hint != 0
                if isStuck { throw .truncated(.zstd) }
                let hasMoved = unsafe produced > 0 || source.pos > before
                guard hasMoved else { throw .corrupt(.zstd) }
            }
            return try output.finish()
        }
    }
}
