public import Bytes
public import Model

/// The server's half of one login by a mechanism: tokens of the client in, answers out, until he has proved who he is.
public struct ServerExchange: Sendable {
    public enum Step: Hashable, Sendable {
        /// More must come.
        case challenge(SharedBytes)
        /// It is over.
        case proved(ProvenIdentity, answer: SharedBytes)
    }

    private enum Half: Sendable {
        case plain([Identifier: String])
        case scram(ScramServer)
        case bearer(BearerServer)
    }

    private var half: Half

    /// - Parameters:
    ///   - passwords: of PLAIN, by user.
    ///   - nonce: what makes this exchange like no other: printable, without commas, and nobody can guess it.
    public init(
        _ mechanism: SASLMechanism, passwords: [Identifier: String], tokens: TokenRules,
        nonce: String
    ) {
        switch mechanism {
        case .plain: half = .plain(passwords)
        case .scram(let mechanism): half = .scram(ScramServer(mechanism, nonce: nonce))
        case .oauthBearer: half = .bearer(BearerServer(tokens))
        }
    }

    /// Takes what the client has sent. After a refusal the exchange is over.
    public mutating func received(
        _ token: SharedBytes, _ knowledge: LoginKnowledge
    ) throws(LoginRefusal) -> Step {
        switch half {
        case .plain(let passwords):
            return .proved(try PlainServer.identity(in: token, passwords), answer: .empty)
        case .scram(var server):
            defer { half = .scram(server) }
            return try server.received(token, knowledge)
        case .bearer(var server):
            defer { half = .bearer(server) }
            return try server.received(token, knowledge)
        }
    }
}
