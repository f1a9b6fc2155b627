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
}
