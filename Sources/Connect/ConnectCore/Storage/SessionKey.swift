public import Bytes
internal import Cryptography
public import Model

/// The secret with which workers sign their requests to each other (KIP-507). It is stored in the config topic.
public struct SessionKey: Hashable, Sendable {
    public static let signatureHeader = "X-Connect-Authorization"
    public static let algorithmHeader = "X-Connect-Request-Signature-Algorithm"
    /// The Java name of the signature algorithm. Martlet supports no other algorithm.
    public static let signatureAlgorithm = "HmacSHA256"

    let secret: SharedBytes
    let algorithm: String
    public let createdAt: Timestamp

    public init(secret: SharedBytes, algorithm: String = signatureAlgorithm, createdAt: Timestamp) {
        (self.secret, self.algorithm, self.createdAt) = (secret, algorithm, createdAt)
    }

    /// Returns the HMAC of a request body, or nil if OpenSSL fails.
    public func signature(of body: SharedBytes) -> SharedBytes? {
        do { return try SHA256.hmac(body, key: secret) } catch { return nil }
    }

    public func isValid(_ signature: SharedBytes, for body: SharedBytes) -> Bool {
        self.signature(of: body)?.constantTimeEquals(signature) == true
    }
}
