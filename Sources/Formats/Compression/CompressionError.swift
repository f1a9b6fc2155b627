/// An error from compressing or decompressing data.
public enum CompressionError: Error, Hashable, Sendable {
    /// The input is not valid for the codec, or fails its checksum.
    case corrupt(CompressionCodec)
    /// The compressed data is truncated.
    case truncated(CompressionCodec)
    /// The decompressed size would exceed the limit: the input is a decompression bomb, or the limit is too low.
    case limitExceeded(CompressionCodec, limit: Int)
    /// The compression level is outside the codec's valid range.
    case invalidLevel(CompressionCodec, level: Int)
    /// The compression library failed for an internal reason, such as lack of memory.
    case libraryFailed(CompressionCodec, code: Int)
}

extension CompressionError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .corrupt(let codec): "corrupt \(codec) data"
        case .truncated(let codec): "truncated \(codec) data"
        case .limitExceeded(let codec, let limit):
            "\(codec) data decompresses to more than \(limit) bytes"
        case .invalidLevel(let codec, let level): "\(codec) has no compression level \(level)"
        case .libraryFailed(let codec, let code): "the \(codec) library failed with code \(code)"
        }
    }
}
