/// Why a message could not be written at a version. Always our own doing, but one that depends on
/// what the peer negotiated, so it is answered and not trapped.
public enum EncodeError: Error, Hashable, Sendable {
    /// A version this build does not speak.
    case unsupportedVersion(Int16)
    /// A field holds something, and this version has no place for it.
    case fieldNotInVersion(String, Int16)
    /// Null in a field that this version cannot leave out.
    case unexpectedNull(String)
    /// A text of more bytes than a string may have (32,767 in any version).
    case stringTooLong(String, Int)
    /// Bytes or a message longer than its length field can say.
    case tooLarge(Int)
    /// Tagged fields in a version without them.
    case taggedFieldsNotInVersion(Int16)
    /// The same tag twice in one section.
    case duplicateTag(UInt32)
}

extension EncodeError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .unsupportedVersion(let version): "unsupported version \(version)"
        case .fieldNotInVersion(let field, let version): "version \(version) has no field \(field)"
        case .unexpectedNull(let field): "\(field) must not be null"
        case .stringTooLong(let field, let count): "\(field) is too long: \(count) bytes"
        case .tooLarge(let count): "\(count) bytes do not fit the length field"
        case .taggedFieldsNotInVersion(let version): "version \(version) has no tagged fields"
        case .duplicateTag(let tag): "duplicate tag \(tag)"
        }
    }
}
