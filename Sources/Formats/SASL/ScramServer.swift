internal import Bytes
internal import Cryptography
internal import Model

/// The server side of SCRAM (RFC 5802 §3). The client's first message contains the user name, and its final message
/// contains the proof.
struct ScramServer: Sendable {
    private struct Challenge: Sendable {
        let first: ScramClientFirst
        let serverFirst: ScramServerFirst
        let credential: ScramCredential
    }

    private let mechanism: ScramMechanism
    /// The server nonce, which SCRAM appends to the client nonce.
    private let nonce: String
    private var challenge: Challenge?

    init(_ mechanism: ScramMechanism, nonce: String) {
        self.mechanism = mechanism
        self.nonce = nonce
    }

    mutating func received(
        _ token: SharedBytes, _ context: SASLServerContext
    ) throws(ServerAuthenticationError) -> SASLServerExchange.Step {
        guard let challenge else { return .challenge(try begin(token, context)) }
        self.challenge = nil
        return .authenticated(
            challenge.credential.identity, serverMessage: try check(token, challenge))
    }

    private mutating func begin(
        _ token: SharedBytes, _ context: SASLServerContext
    ) throws(ServerAuthenticationError) -> SharedBytes {
        guard let first = ScramClientFirst(token) else {
            throw ServerAuthenticationError(cause: "the SCRAM client-first message is malformed")
        }
        let user = Identifier(first.user)
        guard first.authorizationID.isEmpty || Identifier(first.authorizationID) == user else {
            throw .clientVisible(
                "Authentication failed: Client requested an authorization id that is different "
                    + "from username")
        }
        let credential = context.credential(
            ScramLookupKey(name: user, mechanism: mechanism, isToken: first.isToken))
        let serverFirst = ScramServerFirst(
            nonce: first.nonce + nonce, salt: credential.salt, iterations: credential.iterations)
        challenge = Challenge(first: first, serverFirst: serverFirst, credential: credential)
        return SharedBytes(utf8: serverFirst.text)
    }

    private func check(
        _ token: SharedBytes, _ challenge: Challenge
    ) throws(ServerAuthenticationError) -> SharedBytes {
        guard let final = ScramClientFinal(token) else {
            throw ServerAuthenticationError(cause: "the SCRAM client-final message is malformed")
        }
        guard final.nonce == challenge.serverFirst.nonce,
            final.binding == SharedBytes(utf8: challenge.first.header)
        else {
            throw ServerAuthenticationError(
                cause:
                    "the SCRAM nonce or channel binding does not match, as with librdkafka before 2.6.1"
            )
        }
        let text = SharedBytes(
            utf8: "\(challenge.first.bare),\(challenge.serverFirst.text),\(final.signed)")
        let keys = challenge.credential.keys
        let signature: SharedBytes?
        do throws(CryptographyError) {
            let isCorrect = try mechanism.verifyClientProof(
                final.proof, over: text, storedKey: keys.storedKey)
            signature =
                isCorrect ? try mechanism.signature(over: text, serverKey: keys.serverKey) : nil
        } catch {
            throw ServerAuthenticationError(cause: error.description)
        }
        guard let signature else {
            throw ServerAuthenticationError(
                cause: "unknown user or wrong \(mechanism.name) password: \(challenge.first.user)")
        }
        return SharedBytes(utf8: "v=\(signature.base64)")
    }
}
