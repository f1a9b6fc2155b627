public import Bytes
public import Model

/// SCRAM's mutual authentication (RFC 5802 §3). Client and server both sign the AuthMessage (`text`), which consists of
/// the preceding messages of the exchange.
extension ScramMechanism {
    /// Computes the ClientProof from the salted password.
    public func proof(
        ofSaltedPassword saltedPassword: SharedBytes, over text: SharedBytes
    ) throws(CryptographyError) -> SharedBytes {
        let clientKey = try digest.hmac(SharedBytes(utf8: "Client Key"), pbkdf2: saltedPassword)
        let signature = try digest.hmac(text, pbkdf2: try digest.hash(clientKey))
        return clientKey.xor(with: signature)
    }

    /// Returns whether `proof` shows that the client knows the password from which `storedKey` was derived.
    public func verifyClientProof(
        _ proof: SharedBytes, over text: SharedBytes, storedKey: SharedBytes
    ) throws(CryptographyError) -> Bool {
        let signature = try digest.hmac(text, pbkdf2: storedKey)
        guard proof.count == signature.count else { return false }
        return try digest.hash(proof.xor(with: signature)).constantTimeEquals(storedKey)
    }

    /// Computes the ServerSignature, which proves that the server has the credential.
    public func signature(
        over text: SharedBytes, serverKey: SharedBytes
    ) throws(CryptographyError) -> SharedBytes {
        try digest.hmac(text, pbkdf2: serverKey)
    }
}

extension SharedBytes {
    /// Returns the bytewise XOR of two sequences of equal length.
    fileprivate func xor(with other: SharedBytes) -> SharedBytes {
        precondition(count == other.count, "XOR requires inputs of equal length")
        return SharedBytes((0..<count).map { self[$0] ^ other[$0] })
    }
}
