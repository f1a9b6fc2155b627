internal import Bytes
internal import Compression

/// The compression of the pages of a Parquet file. The raw values match `CompressionCodec` in `parquet.thrift`.
package enum ParquetCodec: Int, CaseIterable, Sendable {
    case uncompressed = 0
    case snappy = 1
    case gzip = 2
    case zstd = 6
    /// One LZ4 block without framing. Parquet has deprecated its other LZ4 codec, which has Hadoop's framing.
    case lz4Raw = 7

    func compress(_ page: SharedBytes) throws(ParquetError) -> SharedBytes {
        do {
            switch self {
            case .uncompressed: return page
            case .snappy: return try RawCompression.snappy(page)
            case .gzip: return try CompressionCodec.gzip.compress(page)
            case .zstd: return try CompressionCodec.zstd.compress(page)
            case .lz4Raw: return try RawCompression.lz4(page)
            }
        } catch {
            throw ParquetError("A page could not be compressed: \(error).")
        }
    }

    /// Decompresses a page whose header declares the decompressed size `size`.
    func decompress(_ page: ArraySlice<UInt8>, size: Int) throws(ParquetError) -> [UInt8] {
        if size == 0 { return [] }
        let (input, output): (SharedBytes, SharedBytes)
        input = SharedBytes(page)
        do {
            switch self {
            case .uncompressed: output = input
            case .snappy: output = try CompressionCodec.snappy.decompress(input, limit: size)
            case .gzip: output = try CompressionCodec.gzip.decompress(input, limit: size)
            case .zstd: output = try CompressionCodec.zstd.decompress(input, limit: size)
            case .lz4Raw: output = try RawCompression.decompressLZ4(input, size: size)
            }
        } catch {
            throw ParquetError("A page could not be decompressed: \(error).")
        }
        guard output.count == size else { throw .corrupt("a page has the wrong size") }
        return output.array
    }
}
