public import Bytes
internal import COpenSSL

/// A public key that verifies RS256 or ES256 signatures (RFC 7518).
@safe public final class VerificationKey: @unchecked Sendable {
    // SAFETY: the key is immutable after creation, and OpenSSL allows threads to share an immutable key.
    private let key: OpaquePointer

    /// A JWS signature algorithm.
    public enum Algorithm: String, Sendable {
        case rs256 = "RS256"
        case es256 = "ES256"
    }

    public let algorithm: Algorithm

    /// The accepted RSA modulus sizes in bytes. Shorter keys are insecure, and longer ones only waste CPU time.
    static let modulusCount = 256...1024

    /// Creates an RSA key. Returns nil if the key is invalid or its size is not accepted.
    public init?(modulus: SharedBytes, exponent: SharedBytes) {
        guard Self.modulusCount.contains(modulus.count), (1...8).contains(exponent.count),
            let key = unsafe Self.key(DER.rsaKey(modulus: modulus, exponent: exponent))
        else { return nil }
        unsafe self.key = key
        algorithm = .rs256
    }

    /// Creates a P-256 key. Returns nil if the point is not on the curve.
    public init?(x: SharedBytes, y: SharedBytes) {
        guard x.count == 32, y.count == 32, let key = unsafe Self.key(DER.p256Key(x: x, y: y))
        else { return nil }
        unsafe self.key = key
        algorithm = .es256
    }

    deinit { unsafe EVP_PKEY_free(key) }

    private static func key(_ der: SharedBytes) -> OpaquePointer? {
        // SAFETY: the function reads at most `der.count` bytes and advances only the local copy of the pointer.
        unsafe der.withUnsafeBytes { bytes in
            var position = unsafe bytes.bindMemory(to: UInt8.self).baseAddress
            return unsafe d2i_PUBKEY(nil, &position, bytes.count)
        }
    }

    /// Returns whether `signature` is a valid signature of `text` for this key.
    public func verify(_ text: SharedBytes, _ signature: SharedBytes) -> Bool {
        let encoded: SharedBytes
        switch algorithm {
        case .rs256: encoded = signature
        case .es256:
            guard signature.count == 64 else { return false }
            encoded = DER.sequence([
                DER.integer(signature[0..<32]), DER.integer(signature[32..<64]),
            ])
        }
        guard let context = unsafe EVP_MD_CTX_new() else { return false }
        defer { unsafe EVP_MD_CTX_free(context) }
        guard unsafe EVP_DigestVerifyInit(context, nil, EVP_sha256(), nil, key) == 1 else {
            return false
        }
        // SAFETY: both buffers are valid for the counts passed with them, for the duration of the call.
        return unsafe encoded.withUnsafeBytes { signature in
            unsafe text.withUnsafeBytes { text in
                unsafe EVP_DigestVerify(
                    context, signature.bindMemory(to: UInt8.self).baseAddress, signature.count,
                    text.bindMemory(to: UInt8.self).baseAddress, text.count) == 1
            }
        }
    }
}

/// A minimal ASN.1 DER encoder (X.690) for passing keys and signatures to OpenSSL.
private enum DER {
    static func sequence(_ parts: [SharedBytes]) -> SharedBytes { encodeTLV(0x30, parts) }

    /// Encodes an unsigned big-endian integer.
    static func integer(_ magnitude: SharedBytes) -> SharedBytes {
        var digits = Array(magnitude.array.drop { $0 == 0 })
        // Prepend a zero byte if the high bit would be read as a sign.
        if digits.first.map({ $0 >= 0x80 }) ?? true { digits.insert(0, at: 0) }
        return encodeTLV(0x02, [SharedBytes(digits)])
    }

    /// Encodes an RSA key as a SubjectPublicKeyInfo (RFC 5280 §4.1.2.7).
    static func rsaKey(modulus: SharedBytes, exponent: SharedBytes) -> SharedBytes {
        // rsaEncryption, 1.2.840.113549.1.1.1, without parameters.
        let algorithm: SharedBytes = [
            0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, 0x01, 0x05, 0x00,
        ]
        let numbers = sequence([integer(modulus), integer(exponent)])
        return sequence([sequence([algorithm]), encodeTLV(0x03, [[0], numbers])])
    }

    static func p256Key(x: SharedBytes, y: SharedBytes) -> SharedBytes {
        // ecPublicKey, 1.2.840.10045.2.1, on prime256v1, 1.2.840.10045.3.1.7.
        let algorithm: SharedBytes = [
            0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01,
            0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07,
        ]
        return sequence([sequence([algorithm]), encodeTLV(0x03, [[0], [4], x, y])])
    }

    private static func encodeTLV(_ tag: UInt8, _ parts: [SharedBytes]) -> SharedBytes {
        let count = parts.reduce(0) { $0 + $1.count }
        var writer = ByteWriter(capacity: count + 4)
        writer.integer(tag)
        if count < 0x80 {
            writer.integer(UInt8(count))
        } else if count < 0x100 {
            writer.uint16(0x8100 | UInt16(count))
        } else {
            precondition(count <= UInt16.max, "a DER item must not exceed 65,535 bytes")
            writer.integer(UInt8(0x82))
            writer.uint16(UInt16(count))
        }
        for part in parts { writer.bytes(part) }
        return writer.finish()
    }
}
