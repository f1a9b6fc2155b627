internal import CZstd

/// A zstd decompressor that returns its output in pieces, so that memory use does not depend on the output's size.
@safe package final class ZstandardStream {
    // SAFETY: this object owns the context, and frees it once.
    private let context: OpaquePointer?
    private var input: ArraySlice<UInt8>
    /// True if the output so far ends with a complete frame.
    private var isAtFrameEnd = false

    package init(_ input: ArraySlice<UInt8>) {
        unsafe context = ZSTD_createDCtx()
        self.input = input
    }

    deinit { unsafe _ = ZSTD_freeDCtx(context) }

    /// Appends at most `count` bytes to `output`, and at least one byte unless it returns false at the end of the data.
    /// `count` must be positive.
    package func read(_ count: Int, into output: inout [UInt8]) throws(CompressionError) -> Bool {
        guard unsafe context != nil else { throw .libraryFailed(.zstd, code: 0) }
        while !(input.isEmpty && isAtFrameEnd) {
            var (hint, consumed) = (0, 0)
            // SAFETY: both buffers are valid during the call, and the library stays within their sizes.
            let piece = unsafe [UInt8](unsafeUninitializedCapacity: count) { buffer, produced in
                var target = unsafe ZSTD_outBuffer(dst: buffer.baseAddress, size: count, pos: 0)
                unsafe input.withUnsafeBytes { compressed in
                    var source = unsafe ZSTD_inBuffer(
                        src: compressed.baseAddress, size: compressed.count, pos: 0)
                    hint = unsafe ZSTD_decompressStream(context, &target, &source)
                    consumed = unsafe source.pos
                }
                produced = unsafe target.pos
            }
            guard ZSTD_isError(hint) == 0 else { throw .corrupt(.zstd) }
            guard consumed > 0 || !piece.isEmpty else { throw .truncated(.zstd) }
            (input, isAtFrameEnd) = (input.dropFirst(consumed), hint == 0)
            output += piece
            if !piece.isEmpty { return true }
        }
        return false
    }
}
