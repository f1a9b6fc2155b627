public import Bytes
public import Model

/// The key that signs delegation tokens, configured as `delegation.token.secret.key` (KIP-48).
///
/// The HMAC of a token's id serves as the token's password. It is never stored, because any node with the key can
/// recompute it.
public struct DelegationTokenSecret: Sendable {
    private let key: SharedBytes

    public init(_ text: String) { key = SharedBytes(utf8: text) }

    /// Returns the token's 64-byte HMAC.
    public func signature(ofToken id: String) throws(CryptographyError) -> SharedBytes {
        try Digest.sha512.hmac(SharedBytes(utf8: id), pbkdf2: key)
    }

    /// Derives the SCRAM keys for authenticating with a token. The user name is the token id, and the password is its
    /// base64-encoded HMAC. The derivation takes milliseconds.
    public func keys(
        ofToken id: String, _ mechanism: ScramMechanism
    ) throws(CryptographyError) -> ScramKeys {
        let salted = try mechanism.saltedPassword(
            try signature(ofToken: id).base64, salt: Self.salt(ofToken: id),
            iterations: Self.iterations)
        return try mechanism.keys(ofSaltedPassword: salted)
    }

    /// The SCRAM iteration count for delegation tokens, which is the lowest that clients accept. More would add
    /// nothing, because an HMAC cannot be guessed.
    public static let iterations = ScramMechanism.iterations.lowerBound

    /// Returns the token's SCRAM salt, which is unique per token and the same on every broker.
    public static func salt(ofToken id: String) -> SharedBytes { SharedBytes(utf8: id) }
}
