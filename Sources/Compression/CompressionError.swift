/// Why bytes could not be packed or unpacked.
public enum CompressionError: Error, Hashable, Sendable {
    /// The input is not what the codec writes, or fails its checksum.
    case corrupt(CompressionCodec)
    /// The input ends early.
    case truncated(CompressionCodec)
    /// Unpacked, the input would be larger than the caller allows: a bomb, or a limit set too low.
    case limitExceeded(CompressionCodec, limit: Int)
    /// A level that the codec does not have.
    case invalidLevel(CompressionCodec, level: Int)
    /// The library refused for a reason of its own, such as lack of memory.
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
