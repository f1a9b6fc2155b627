public import Ports

/// The failure of an operation on a remote segment.
public enum RemoteStorageError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A request failed. The kind is `noSuchKey` for a missing object, and `unreadableContent` for a corrupt local
    /// file.
    case store(ObjectStorageError)
    /// The object with this key is truncated or cannot be decoded.
    case corrupt(key: String, reason: String)
    /// A key pair is unknown, unreadable or wrong. The text consists of complete sentences.
    case encryption(String)

    /// Whether the same operation may succeed later without a change by an operator.
    public var isRetriable: Bool {
        switch self {
        case .store(let error): error.isRetriable
        case .corrupt, .encryption: false
        }
    }

    public var description: String {
        switch self {
        case .store(let error): error.description
        case .corrupt(let key, let reason): "The object \(key) is corrupt: \(reason)."
        case .encryption(let message): message
        }
    }
}

/// The reason why stored bytes cannot be decoded. The caller adds the key of the object.
struct MalformedData: Error {
    let reason: String

    init(_ reason: String) { self.reason = reason }
}

/// Runs `decode`, and reports its failure as the corruption of the object with this key.
func decoding<Value>(_ key: String, _ decode: () throws(MalformedData) -> Value)
    throws(RemoteStorageError) -> Value
{
    do { return try decode() } catch { throw .corrupt(key: key, reason: error.reason) }
}
