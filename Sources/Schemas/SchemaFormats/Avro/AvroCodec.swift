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

    /// Returns the big-endian CRC-32 that follows a Snappy block.
    private static func snappyChecksum(_ bytes: SharedBytes) -> [UInt8] {
        let checksum = RawCompression.crc32(bytes)
        return [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) }
    }
}
