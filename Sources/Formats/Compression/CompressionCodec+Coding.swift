public import Bytes

// The public compression API. Each library is wrapped in its own file.

extension CompressionCodec {
    /// The valid values of `compression.<codec>.level` (KIP-390), or nil if the codec has no levels.
    public var levels: ClosedRange<Int>? {
        switch self {
        case .none, .snappy: nil
        case .gzip: 1...9
        case .lz4: 1...17
        case .zstd: -131_072...22
        }
    }

    /// The codec's compression level when none is configured.
    public var defaultLevel: Int? {
        switch self {
        case .none, .snappy: nil
        case .gzip: -1
        case .lz4: 9
        case .zstd: 3
        }
    }

    /// Compresses `bytes` with the framing that Kafka's clients expect.
    ///
    /// - Parameter level: nil for the default; ignored by codecs without levels.
    public func compress(
        _ bytes: SharedBytes, level: Int? = nil
    ) throws(CompressionError) -> SharedBytes {
        if let level, let levels, !levels.contains(level), level != defaultLevel {
            throw .invalidLevel(self, level: level)
        }
        guard bytes.count <= Self.inputMax else {
            throw .limitExceeded(self, limit: Self.inputMax)
        }
        switch self {
        case .none: return bytes
        case .gzip: return try Gzip.compress(bytes, level: level ?? -1)
        case .snappy: return try Snappy.compress(bytes)
        case .lz4: return try LZ4.compress(bytes, level: level ?? 9)
        case .zstd: return try Zstandard.compress(bytes, level: level ?? 3)
        }
    }

    /// Decompresses `bytes` into a new buffer. The codec `none` returns its input.
    ///
    /// Memory use follows the actual output and exceeds `limit` bytes by at most a constant. Larger output throws
    /// `limitExceeded`. No input causes a trap.
    public func decompress(
        _ bytes: SharedBytes, limit: Int
    ) throws(CompressionError) -> SharedBytes {
        precondition(limit >= 0, "the limit must not be negative")
        guard bytes.count <= Self.inputMax else {
            throw .limitExceeded(self, limit: Self.inputMax)
        }
        switch self {
        case .none:
            guard bytes.count <= limit else { throw .limitExceeded(self, limit: limit) }
            return bytes
        case .gzip: return try Gzip.decompress(bytes, limit: limit)
        case .snappy: return try Snappy.decompress(bytes, limit: limit)
        case .lz4: return try LZ4.decompress(bytes, limit: limit)
        case .zstd: return try Zstandard.decompress(bytes, limit: limit)
        }
    }

    /// The maximum input size. A batch's length field is an int32, so no batch is larger.
    static let inputMax = Int(Int32.max)
}
