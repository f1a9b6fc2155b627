internal import Bytes
internal import Cryptography
internal import Model

/// The server side of SASL/PLAIN (RFC 4616), in which the client sends one message with its user name and password.
enum PlainSASLServer {
    static func identity(
        in message: SharedBytes, _ passwords: [Identifier: String]
    ) throws(ServerAuthenticationError) -> AuthenticatedIdentity {
        let parts = message.array.split(separator: 0, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count == 3 else {
            throw .clientVisible(
                "Invalid SASL/PLAIN response: expected 3 tokens, got \(min(parts.count, 4))")
        }
        let (user, password) = (Identifier(parts[1]), SharedBytes(utf8: parts[2]))
        guard !user.isEmpty else {
            throw .clientVisible("Authentication failed: username not specified")
        }
        guard !password.isEmpty else {
            throw .clientVisible("Authentication failed for user \(user): password not specified")
        }
        // Compare a password for unknown users too, so that timing does not reveal which users exist.
        let known = passwords[user]
        let isCorrect = password.constantTimeEquals(known.map { SharedBytes(utf8: $0) } ?? password)
        guard isCorrect, known != nil else {
            throw .clientVisible(
                "Authentication failed for user \(user): Invalid username or password")
        }
        guard parts[0].isEmpty || Identifier(parts[0]) == user else {
            throw .clientVisible(
                "Authentication failed for user \(user): Client requested an authorization id that "
                    + "is different from username")
        }
        return AuthenticatedIdentity(principal: "User:\(user)")
    }
}
