public import Bytes
public import Model

/// The server side of one SASL exchange. It takes the client's tokens and returns challenges until the client is
/// authenticated.
public struct ServerExchange: Sendable {
    public enum Step: Hashable, Sendable {
        /// The server must send this challenge and wait for another token.
        case challenge(SharedBytes)
        /// The client is authenticated. `answer` is the server's final message.
        case proved(ProvenIdentity, answer: SharedBytes)
    }

    private enum Half: Sendable {
        case plain([Identifier: String])
        case scram(ScramServer)
        case bearer(BearerServer)
    }

    private var half: Half

    /// - Parameters:
    ///   - passwords: The PLAIN passwords by user name.
    ///   - nonce: A unique, unpredictable string of printable characters without commas.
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

    /// Handles a token from the client. A thrown error ends the exchange.
    public mutating func received(
        _ token: SharedBytes, _ knowledge: LoginKnowledge
    ) throws(LoginRefusal) -> Step {
        var budget = NormalizationBudget()
        guard budget.charge(token.utf8 ?? "") else {
            throw LoginRefusal(cause: "the client's message has too many combining marks")
        }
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
