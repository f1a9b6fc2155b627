/// The reason why a producer `.snapshot` file is invalid. The state is then rebuilt by replaying the log from an older
/// snapshot or from its start.
public enum ProducerSnapshotError: Error, Hashable, Sendable {
    /// The snapshot has a format version other than 1.
    case unsupportedVersion(Int16)
    /// The stored CRC does not match the data.
    case crcMismatch(stored: UInt32, computed: UInt32)
    /// The file size does not match the entry count.
    case invalidLength(entries: Int, bytes: Int)
    /// An entry has an invalid value or a duplicate producer id.
    case invalidEntry(index: Int)
}

extension ProducerSnapshotError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .unsupportedVersion(let version): "unsupported producer snapshot version \(version)"
        case .crcMismatch(let stored, let computed):
            "CRC mismatch: stored \(stored), computed \(computed)"
        case .invalidLength(let entries, let bytes):
            "the producer snapshot size of \(bytes) bytes does not match its entry count \(entries)"
        case .invalidEntry(let index): "producer snapshot entry \(index) is invalid"
        }
    }
}
