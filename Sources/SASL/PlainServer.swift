internal import Bytes
internal import Cryptography
internal import Model

/// The server side of SASL/PLAIN (RFC 4616), in which the client sends one message with its user name and password.
enum PlainServer {
    static func identity(
        in message: SharedBytes, _ passwords: [Identifier: String]
    ) throws(LoginRefusal) -> ProvenIdentity {
        let parts = message.array.split(separator: 0, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count == 3 else {
            throw .open(
                "Invalid SASL/PLAIN response: expected 3 tokens, got \(min(parts.count, 4))")
        }
        let (user, password) = (Identifier(parts[1]), SharedBytes(utf8: parts[2]))
        guard !user.isEmpty else {
            throw .open("Authentication failed: username not specified")
        }
        guard !password.isEmpty else {
            throw .open("Authentication failed for user \(user): password not specified")
        }
        // Compare a password for unknown users too, so that timing does not reveal which users exist.
        let known = passwords[user]
        let isRight = password.isSame(as: known.map { SharedBytes(utf8: $0) } ?? password)
        guard isRight, known != nil else {
            throw .open("Authentication failed for user \(user): Invalid username or password")
        }
        guard parts[0].isEmpty || Identifier(parts[0]) == user else {
            throw .open(
                "Authentication failed for user \(user): Client requested an authorization id that "
                    + "is different from username")
        }
        return ProvenIdentity(principal: "User:\(user)")
    }
}
