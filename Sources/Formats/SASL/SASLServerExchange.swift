public import Bytes
public import Model

/// The server side of one SASL exchange. It takes the client's tokens and returns challenges until the client is
/// authenticated.
public struct SASLServerExchange: Sendable {
    public enum Step: Hashable, Sendable {
        /// The server must send this challenge and wait for another token.
        case challenge(SharedBytes)
        /// The client is authenticated. `serverMessage` is the server's final message.
        case authenticated(AuthenticatedIdentity, serverMessage: SharedBytes)
    }

    private enum MechanismState: Sendable {
        case plain([Identifier: String])
        case scram(ScramServer)
        case bearer(OAuthBearerServer)
        /// The Kerberos library processes the tokens, outside this module.
        case kerberos
    }

    private var state: MechanismState

    /// - Parameters:
    ///   - passwords: The PLAIN passwords by user name.
    ///   - nonce: A unique, unpredictable string of printable characters without commas.
    public init(
        _ mechanism: SASLMechanism, passwords: [Identifier: String], tokens: JWTValidationRules,
        nonce: String
    ) {
        switch mechanism {
        case .plain: state = .plain(passwords)
        case .scram(let mechanism): state = .scram(ScramServer(mechanism, nonce: nonce))
        case .oauthBearer: state = .bearer(OAuthBearerServer(tokens))
        case .gssapi: state = .kerberos
        }
    }

    /// Handles a token from the client. A thrown error ends the exchange.
    public mutating func received(
        _ token: SharedBytes, _ context: SASLServerContext
    ) throws(ServerAuthenticationError) -> Step {
        var budget = UnicodeNormalizationBudget()
        guard budget.charge(token.utf8 ?? "") else {
            throw ServerAuthenticationError(
                cause: "the client's message has too many combining marks")
        }
        switch state {
        case .plain(let passwords):
            return .authenticated(
                try PlainSASLServer.identity(in: token, passwords), serverMessage: .empty)
        case .scram(var server):
            defer { state = .scram(server) }
            return try server.received(token, context)
        case .bearer(var server):
            defer { state = .bearer(server) }
            return try server.received(token, context)
        case .kerberos:
            throw ServerAuthenticationError(cause: "the listener has no Kerberos keytab")
        }
    }
}
