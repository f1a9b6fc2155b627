internal import Bytes
internal import CZlib

/// The gzip codec (RFC 1952). As in Java, concatenated members are read as one stream.
///
/// libdeflate compresses and computes checksums, because it is faster than zlib. Only zlib decompresses.
/// libdeflate accepts some invalid streams, and a batch with such a stream would stop every consumer that uses zlib.
enum Gzip {
    /// zlib's window size parameter: a 15-bit window, plus 16 to select the gzip format.
    static let windowBits: Int32 = 15 + 16
    static let memoryLevel: Int32 = 8

    /// The window size parameter that selects DEFLATE data without a header or a checksum.
    static let rawWindowBits: Int32 = -15

    /// libdeflate's level for the default level -1. Its output is up to 3% larger than that of zlib's default, and
    /// takes about half the time.
    private static let standardLevel = 4
    /// The position of the flags in a member's header, and the flag of a header that has a checksum (`FHCRC`).
    private static let (flagsIndex, headerChecksumFlag) = (3, 2 as UInt8)
    /// The size of a member's trailer: the CRC-32 and the length of its data, both little-endian.
    private static let trailerSize = 8

    /// - Parameter isRaw: True for DEFLATE data without a header or a checksum.
    static func compress(
        _ bytes: SharedBytes, level: Int, isRaw: Bool = false
    ) throws(CompressionError) -> SharedBytes {
        let libraryLevel = Int32(level < 0 ? standardLevel : level)
        guard let compressor = unsafe libdeflate_alloc_compressor(libraryLevel) else {
            throw .libraryFailed(.gzip, code: 0)
        }
        // SAFETY: the compressor was created above and is freed exactly once.
        defer { unsafe libdeflate_free_compressor(compressor) }
        let bound = unsafe libdeflate_gzip_compress_bound(compressor, bytes.count)
        let storage = ByteStorage(capacity: bound)
        // SAFETY: the library reads `bytes`, and writes at most `bound` bytes into a buffer of that size.
        let written = unsafe bytes.withUnsafeBytes { input in
            let (source, target) = unsafe (
                input.baseAddress, storage.unsafeMutableBytes.baseAddress
            )
            return unsafe isRaw
                ? libdeflate_deflate_compress(compressor, source, input.count, target, bound)
                : libdeflate_gzip_compress(compressor, source, input.count, target, bound)
        }
        guard written > 0 else { throw .libraryFailed(.gzip, code: 0) }
        return SharedBytes(storage, 0..<written)
    }

    /// - Parameter isRaw: True for DEFLATE data without a header or a checksum.
    static func decompress(
        _ bytes: SharedBytes, limit: Int, isRaw: Bool = false
    ) throws(CompressionError) -> SharedBytes {
        try unsafe bytes.withUnsafeBytes { input throws(CompressionError) in
            var stream = unsafe z_stream()
            let opened = unsafe inflateInit2_(
                &stream, isRaw ? rawWindowBits : windowBits, ZLIB_VERSION,
                Int32(MemoryLayout<z_stream>.size))
            guard opened == Z_OK else { throw .libraryFailed(.gzip, code: Int(opened)) }
            // SAFETY: the stream was opened above; inflateEnd frees what it holds and no more.
            defer { unsafe _ = inflateEnd(&stream) }
            // SAFETY: zlib only reads from next_in; its C signature lacks the const.
            unsafe stream.next_in = UnsafeMutablePointer(
                mutating: input.bindMemory(to: UInt8.self).baseAddress)
            unsafe stream.avail_in = UInt32(input.count)
            var output = DecompressionBuffer(codec: .gzip, inputCount: input.count, limit: limit)
            // Raw data has no members. Some writers leave part of a zlib trailer after it.
            if isRaw {
                try unsafe inflateMember(&stream, into: &output)
                return try output.finish()
            }
            var rest = bytes
            repeat {
                // One switch controls all of zlib's checksums, and only zlib can verify the header's checksum.
                let usesZlibChecksums =
                    rest.count > flagsIndex && rest[flagsIndex] & headerChecksumFlag != 0
                unsafe _ = inflateReset(&stream)
                unsafe _ = inflateValidate(&stream, usesZlibChecksums ? 1 : 0)
                let start = output.count
                try unsafe inflateMember(&stream, into: &output)
                let end = unsafe rest.count - Int(stream.avail_in)
                try check(output.written(from: start), against: rest[end - trailerSize..<end])
                rest = rest.suffix(from: end)
            } while !rest.isEmpty
            return try output.finish()
        }
    }

    /// Decompresses up to the end of the current member, including its trailer.
    private static func inflateMember(
        _ stream: inout z_stream, into output: inout DecompressionBuffer
    ) throws(CompressionError) {
        while true {
            let writableBytes = min(try output.writableBytes(), Int(UInt32.max))
            // SAFETY: `DecompressionBuffer` guarantees `writableBytes` writable bytes at `cursor`.
            unsafe stream.next_out = output.cursor.assumingMemoryBound(to: UInt8.self)
            unsafe stream.avail_out = UInt32(writableBytes)
            // With Z_FINISH, zlib does not copy the output to its window if the member ends in this call.
            let status = unsafe inflate(&stream, Z_FINISH)
            unsafe output.advanceCursor(writableBytes - Int(stream.avail_out))
            switch status {
            case Z_STREAM_END: return
            // zlib needs more space for its output, or more input.
            case Z_BUF_ERROR: if unsafe stream.avail_out > 0 { throw .truncated(.gzip) }
            case Z_DATA_ERROR, Z_NEED_DICT: throw .corrupt(.gzip)
            default: throw .libraryFailed(.gzip, code: Int(status))
            }
        }
    }

    /// Verifies the checksum and the length of a member's decompressed data.
    private static func check(_ data: SharedBytes, against trailer: SharedBytes)
        throws(CompressionError)
    {
        guard trailer.integer(at: 0, as: UInt32.self).byteSwapped == RawCompression.crc32(data),
            trailer.integer(at: 4, as: UInt32.self).byteSwapped
                == UInt32(truncatingIfNeeded: data.count)
        else { throw .corrupt(.gzip) }
    }
}
