/// An error from encoding a message at a given version. The cause is always local, but it depends on the version
/// negotiated with the peer, so the encoder throws instead of trapping.
public enum EncodeError: Error, Hashable, Sendable {
    /// This build does not support the version.
    case unsupportedVersion(Int16)
    /// A field has a non-default value but does not exist in this version.
    case fieldNotInVersion(String, Int16)
    /// A field is nil but is not nullable in this version.
    case unexpectedNull(String)
    /// A string exceeds the limit of 32,767 bytes, which applies in all versions.
    case stringTooLong(String, Int)
    /// A byte field or a message is too long for its length prefix.
    case tooLarge(Int)
    /// The message has tagged fields, but the version is not flexible.
    case taggedFieldsNotInVersion(Int16)
    /// A tagged section contains the same tag twice.
    case duplicateTag(UInt32)
}

extension EncodeError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .unsupportedVersion(let version): "unsupported version \(version)"
        case .fieldNotInVersion(let field, let version): "version \(version) has no field \(field)"
        case .unexpectedNull(let field): "\(field) must not be null"
        case .stringTooLong(let field, let count): "\(field) is too long: \(count) bytes"
        case .tooLarge(let count): "a size of \(count) bytes overflows the length prefix"
        case .taggedFieldsNotInVersion(let version): "version \(version) has no tagged fields"
        case .duplicateTag(let tag): "duplicate tag \(tag)"
        }
    }
}
