internal import Bytes
internal import Cryptography
internal import Model

/// The client side of one SASL exchange. It takes the server's challenges and returns the client's responses.
struct SASLClientExchange: Sendable {
    private enum State: Sendable {
        /// The PLAIN credentials were sent, and no challenge is expected.
        case plainSent
        case scramFirstSent(ScramMechanism, first: ScramClientFirst, password: String)
        case scramFinalSent(serverSignature: SharedBytes)
        /// The bearer token was sent. A non-empty challenge describes why it was rejected.
        case tokenSent
        /// The Kerberos library processes the challenges, so this type only sees the final response.
        case kerberos
        case complete
    }

    private var state: State
    /// The client's initial response. It is empty for an external login, whose tokens the connection's owner supplies.
    let initialResponse: SharedBytes

    init(_ credentials: ClientCredentials, nonce: String, now: Timestamp) {
        switch credentials {
        case .plain(let user, let password):
            initialResponse = SharedBytes(utf8: "\0\(user)\0\(password)")
            state = .plainSent
        case .scram(let mechanism, let user, let password, let isToken):
            let first = ScramClientFirst(user: user, nonce: nonce, isToken: isToken)
            initialResponse = SharedBytes(utf8: first.text)
            state = .scramFirstSent(mechanism, first: first, password: password)
        case .token(let token):
            initialResponse = SharedBytes(
                utf8: "n,,\u{1}auth=Bearer \(token.text(at: now))\u{1}\u{1}")
            state = .tokenSent
        case .external(let login):
            initialResponse = .empty
            state = login.mechanism == .gssapi ? .kerberos : .tokenSent
        }
    }

    /// Returns the response to a server message, or nil if the authentication is complete.
    mutating func received(_ challenge: SharedBytes) throws(ClientAuthenticationError)
        -> SharedBytes?
    {
        switch state {
        case .plainSent, .kerberos:
            state = .complete
            return nil
        case .scramFirstSent(let mechanism, let first, let password):
            let (proof, signature) = try Self.proof(mechanism, first, password, challenge)
            state = .scramFinalSent(serverSignature: signature)
            return proof
        case .scramFinalSent(let signature):
            state = .complete
            guard let text = challenge.utf8,
                let verifier = ScramAttributes.attributes(text[...])?.first,
                verifier.name == "v", SharedBytes(base64: verifier.value) == signature
            else {
                throw ClientAuthenticationError(
                    "the server's SCRAM signature is invalid, so it may be an impostor")
            }
            return nil
        case .tokenSent:
            state = .complete
            // Acknowledge an error challenge. The server then reports the failure (RFC 7628 §3.2.3).
            return challenge.isEmpty ? nil : [1]
        case .complete: throw .malformed
        }
    }

    /// The accepted SCRAM iteration counts. Fewer would help a malicious server crack the password, and more would
    /// waste the client's CPU time.
    static let iterations = ScramMechanism.iterations.lowerBound...200_000

    private static func proof(
        _ mechanism: ScramMechanism, _ first: ScramClientFirst, _ password: String,
        _ challenge: SharedBytes
    ) throws(ClientAuthenticationError) -> (message: SharedBytes, serverSignature: SharedBytes) {
        guard let server = ScramServerFirst(challenge), server.nonce.hasPrefix(first.nonce),
            server.nonce.utf8.count > first.nonce.utf8.count
        else { throw .malformed }
        guard iterations.contains(server.iterations) else {
            throw ClientAuthenticationError(
                "the server requires \(server.iterations) SCRAM iterations, but the client accepts "
                    + "\(iterations.lowerBound) to \(iterations.upperBound)")
        }
        let signed = ScramClientFinal.signed(header: first.header, nonce: server.nonce)
        let text = SharedBytes(utf8: "\(first.bare),\(server.text),\(signed)")
        do throws(CryptographyError) {
            let salted = try mechanism.saltedPassword(
                password, salt: server.salt, iterations: server.iterations)
            let proof = try mechanism.proof(ofSaltedPassword: salted, over: text)
            let keys = try mechanism.keys(ofSaltedPassword: salted)
            return (
                SharedBytes(utf8: "\(signed),p=\(proof.base64)"),
                try mechanism.signature(over: text, serverKey: keys.serverKey)
            )
        } catch {
            throw ClientAuthenticationError(error.description)
        }
    }
}
