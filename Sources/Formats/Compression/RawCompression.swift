public import Bytes
internal import CZlib

/// Compression without Kafka's framing, as Avro container files and Parquet files use it.
public enum RawCompression {
    /// Compresses `bytes` to the DEFLATE format (RFC 1951).
    public static func deflate(_ bytes: SharedBytes) throws(CompressionError) -> SharedBytes {
        try checkSize(bytes, .gzip)
        return try Gzip.compress(bytes, level: -1, isRaw: true)
    }

    /// Decompresses DEFLATE data. Output of more than `limit` bytes throws `limitExceeded`.
    public static func inflate(
        _ bytes: SharedBytes, limit: Int
    ) throws(CompressionError) -> SharedBytes {
        try checkSize(bytes, .gzip)
        return try Gzip.decompress(bytes, limit: limit, isRaw: true)
    }

    /// Compresses `bytes` to one Snappy block, which `CompressionCodec.snappy` can decompress.
    public static func snappy(_ bytes: SharedBytes) throws(CompressionError) -> SharedBytes {
        try checkSize(bytes, .snappy)
        return try Snappy.compressRaw(bytes)
    }

    /// Compresses `bytes` to one LZ4 block, which contains neither its own length nor the length of `bytes`.
    public static func lz4(_ bytes: SharedBytes) throws(CompressionError) -> SharedBytes {
        try LZ4.compressRaw(bytes)
    }

    /// Decompresses one LZ4 block, whose decompressed size must be exactly `size` bytes.
    public static func decompressLZ4(_ bytes: SharedBytes, size: Int) throws(CompressionError)
        -> SharedBytes
    {
        try checkSize(bytes, .lz4)
        return try LZ4.decompressRaw(bytes, size: size)
    }

    /// Returns the CRC-32 of ISO 3309, which differs from the CRC-32C of record batches.
    public static func crc32(_ bytes: SharedBytes) -> UInt32 {
        // SAFETY: the library reads `count` bytes from the buffer, which is valid until the closure ends.
        unsafe bytes.withUnsafeBytes {
            unsafe libdeflate_crc32(0, $0.baseAddress, $0.count)
        }
    }

    /// Returns the same checksum as `crc32(_:)` for a part of an array, without copying the bytes.
    public static func crc32(of bytes: ArraySlice<UInt8>) -> UInt32 {
        // SAFETY: the library reads `count` bytes from the buffer, which is valid until the closure ends.
        unsafe bytes.withUnsafeBytes {
            unsafe libdeflate_crc32(0, $0.baseAddress, $0.count)
        }
    }

    private static func checkSize(
        _ bytes: SharedBytes, _ codec: CompressionCodec
    ) throws(CompressionError) {
        guard bytes.count <= CompressionCodec.inputMax else {
            throw .limitExceeded(codec, limit: CompressionCodec.inputMax)
        }
    }
}
