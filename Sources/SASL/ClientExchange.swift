internal import Bytes
internal import Cryptography
internal import Model

/// The client side of one SASL exchange. It takes the server's challenges and returns the client's responses.
struct ClientExchange: Sendable {
    private enum State: Sendable {
        /// The PLAIN credentials were sent, and no challenge is expected.
        case told
        case scramBegun(ScramMechanism, first: ScramClientFirst, password: String)
        case scramProved(serverSignature: SharedBytes)
        /// The bearer token was sent. A non-empty challenge describes why it was rejected.
        case tokenShown
        case over
    }

    private var state: State
    /// The client's initial response.
    let opening: SharedBytes

    init(_ credentials: ClientCredentials, nonce: String, now: Timestamp) {
        switch credentials {
        case .plain(let user, let password):
            opening = SharedBytes(utf8: "\0\(user)\0\(password)")
            state = .told
        case .scram(let mechanism, let user, let password, let isToken):
            let first = ScramClientFirst(user: user, nonce: nonce, isToken: isToken)
            opening = SharedBytes(utf8: first.text)
            state = .scramBegun(mechanism, first: first, password: password)
        case .token(let token):
            opening = SharedBytes(utf8: "n,,\u{1}auth=Bearer \(token.text(at: now))\u{1}\u{1}")
            state = .tokenShown
        }
    }

    /// Returns the response to a server message, or nil if the authentication is complete.
    mutating func received(_ answer: SharedBytes) throws(LoginFailure) -> SharedBytes? {
        switch state {
        case .told:
            state = .over
            return nil
        case .scramBegun(let mechanism, let first, let password):
            let (proof, signature) = try Self.proof(mechanism, first, password, answer)
            state = .scramProved(serverSignature: signature)
            return proof
        case .scramProved(let signature):
            state = .over
            guard let text = answer.utf8, let shown = ScramText.attributes(text[...])?.first,
                shown.name == "v", SharedBytes(base64: shown.value) == signature
            else {
                throw LoginFailure("the server's SCRAM signature is invalid, so it may be an impostor")
            }
            return nil
        case .tokenShown:
            state = .over
            // Acknowledge an error challenge. The server then reports the failure (RFC 7628 §3.2.3).
            return answer.isEmpty ? nil : [1]
        case .over: throw .malformed
        }
    }

    /// The accepted SCRAM iteration counts. Fewer would help a malicious server crack the password, and more would
    /// waste the client's CPU time.
    static let iterations = ScramMechanism.iterations.lowerBound...200_000

    private static func proof(
        _ mechanism: ScramMechanism, _ first: ScramClientFirst, _ password: String,
        _ answer: SharedBytes
    ) throws(LoginFailure) -> (message: SharedBytes, serverSignature: SharedBytes) {
        guard let server = ScramServerFirst(answer), server.nonce.hasPrefix(first.nonce),
            server.nonce.utf8.count > first.nonce.utf8.count
        else { throw .malformed }
        guard iterations.contains(server.iterations) else {
            throw LoginFailure(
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
            throw LoginFailure(error.description)
        }
    }
}
