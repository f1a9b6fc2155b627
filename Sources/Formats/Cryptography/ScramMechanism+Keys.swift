public import Bytes
public import Model

/// The two SCRAM keys that a server stores in place of a password (RFC 5802 §3).
public struct ScramKeys: Sendable {
    /// The key that verifies the client's proof.
    public let storedKey: SharedBytes
    /// The key with which the server authenticates itself to the client.
    public let serverKey: SharedBytes

    public init(storedKey: SharedBytes, serverKey: SharedBytes) {
        self.storedKey = storedKey
        self.serverKey = serverKey
    }
}

extension ScramMechanism {
    var digest: Digest {
        switch self {
        case .sha256: .sha256
        case .sha512: .sha512
        }
    }

    /// Computes SCRAM's SaltedPassword, which clients send when they set a credential. It hashes the password and salt
    /// `iterations` times and takes milliseconds.
    ///
    /// As in Kafka, the password's UTF-8 bytes are used without SASLprep normalization.
    public func saltedPassword(
        _ password: String, salt: SharedBytes, iterations: Int32
    ) throws(CryptographyError) -> SharedBytes {
        try digest.pbkdf2(
            ofPassword: SharedBytes(utf8: password), salt: salt, iterations: iterations)
    }

    public func keys(
        ofSaltedPassword saltedPassword: SharedBytes
    ) throws(CryptographyError) -> ScramKeys {
        let clientKey = try digest.hmac(SharedBytes(utf8: "Client Key"), pbkdf2: saltedPassword)
        return ScramKeys(
            storedKey: try digest.hash(clientKey),
            serverKey: try digest.hmac(SharedBytes(utf8: "Server Key"), pbkdf2: saltedPassword))
    }
}
