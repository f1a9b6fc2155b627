internal import Bytes
internal import Compression

/// The compression of the blocks of a container file. The raw value is the file's `avro.codec`.
public enum AvroCodec: String, CaseIterable, Sendable {
    case null, deflate, snappy, zstandard

    func compress(_ bytes: [UInt8]) throws(PayloadError) -> [UInt8] {
        let input = SharedBytes(bytes)
        do {
            switch self {
            case .null: return bytes
            case .deflate: return try RawCompression.deflate(input).array
            case .snappy: return try RawCompression.snappy(input).array + Self.checksum(input)
            case .zstandard: return try CompressionCodec.zstd.compress(input).array
            }
        } catch {
            throw PayloadError("A block could not be compressed: \(error).")
        }
    }

    func decompress(_ bytes: ArraySlice<UInt8>, limit: Int) throws(PayloadError) -> [UInt8] {
        let input = SharedBytes(self == .snappy ? bytes.dropLast(4) : bytes)
        let output: SharedBytes
        do {
            switch self {
            case .null: output = input
            case .deflate: output = try RawCompression.inflate(input, limit: limit)
            case .snappy: output = try CompressionCodec.snappy.decompress(input, limit: limit)
            case .zstandard: output = try CompressionCodec.zstd.decompress(input, limit: limit)
            }
        } catch {
            throw PayloadError("A block could not be decompressed: \(error).")
        }
        guard self != .snappy || bytes.suffix(4).elementsEqual(Self.checksum(output)) else {
            throw PayloadError("A block is corrupt: its checksum does not match.")
        }
        return output.array
    }

    /// Returns the big-endian CRC-32 that follows a Snappy block.
    private static func checksum(_ bytes: SharedBytes) -> [UInt8] {
        let checksum = RawCompression.crc32(bytes)
        return [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) }
    }
}
