internal import Bytes
internal import Compression

/// The compression of the blocks of a container file. The raw value is the file's `avro.codec`.
public enum AvroCodec: String, CaseIterable, Sendable {
    /// A codec, under its name in the Avro specification. The codec `null` does not compress.
    case null, deflate, snappy, zstandard

    func compress(_ bytes: [UInt8]) throws(PayloadError) -> [UInt8] {
        let input = SharedBytes(bytes)
        do {
            switch self {
            case .null: return bytes
            case .deflate: return try RawCompression.deflate(input).array
            case .snappy: return try RawCompression.snappy(input).array + Self.snappyChecksum(input)
            case .zstandard: return try CompressionCodec.zstd.compress(input).array
            }
        } catch {
            throw PayloadError(
                "A block of the Avro container file could not be compressed: \(error).")
        }
    }

    /// Decompresses a block. Throws if the block is corrupt, or has more than `limit` bytes after decompression.
    func decompress(_ block: ArraySlice<UInt8>, limit: Int) throws(PayloadError) -> [UInt8] {
        let checksum = block.suffix(self == .snappy ? 4 : 0)
        let input = SharedBytes(Array(block.dropLast(checksum.count)))
        let output: SharedBytes
        do {
            switch self {
            case .null: output = try CompressionCodec.none.decompress(input, limit: limit)
            case .deflate: output = try RawCompression.inflate(input, limit: limit)
            case .snappy: output = try CompressionCodec.snappy.decompress(input, limit: limit)
            case .zstandard: output = try CompressionCodec.zstd.decompress(input, limit: limit)
            }
        } catch {
            throw PayloadError(
                "A block of the Avro container file could not be decompressed: \(error).")
        }
        guard self != .snappy || checksum.elementsEqual(Self.snappyChecksum(output)) else {
            throw PayloadError("A block of the Avro container file has a wrong checksum.")
        }
        return output.array
    }

    /// Returns the big-endian CRC-32 that follows a Snappy block.
    private static func snappyChecksum(_ bytes: SharedBytes) -> [UInt8] {
        let checksum = RawCompression.crc32(bytes)
        return [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) }
    }
}
