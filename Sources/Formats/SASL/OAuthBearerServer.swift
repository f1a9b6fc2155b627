internal import Bytes
internal import Model

/// The server side of OAUTHBEARER (RFC 7628 §3). If the client's token is invalid, the server sends an error challenge
/// and fails the authentication on the client's next message.
struct OAuthBearerServer: Sendable {
    private let rules: JWTValidationRules
    /// The validation failure to throw once the client has acknowledged the error challenge.
    private var pendingError: ServerAuthenticationError?

    init(_ rules: JWTValidationRules) { self.rules = rules }

    private static let separator: Character = "\u{1}"

    mutating func received(
        _ message: SharedBytes, _ context: SASLServerContext
    ) throws(ServerAuthenticationError) -> SASLServerExchange.Step {
        if let pendingError { throw pendingError }
        guard let text = message.utf8,
            let (authorizationID, token) = Self.parseInitialResponse(of: text)
        else {
            throw ServerAuthenticationError(
                cause: "the client sent a malformed OAUTHBEARER message")
        }
        let identity: AuthenticatedIdentity
        do throws(ServerAuthenticationError) {
            guard let token = JWT(token) else {
                throw ServerAuthenticationError(cause: "the token is not a valid JWT")
            }
            identity = try token.identity(by: rules, context.tokenKeys, at: context.now)
        } catch {
            let clientMessage = #"{"status":"invalid_token"}"#
            pendingError = ServerAuthenticationError(
                clientMessage: clientMessage, cause: error.cause)
            return .challenge(SharedBytes(utf8: clientMessage))
        }
        let name = identity.principal.principalName
        guard authorizationID.isEmpty || Identifier(authorizationID) == name else {
            throw .clientVisible(
                "Authentication failed: Client requested an authorization id (\(authorizationID)) "
                    + "that is different from the token's principal name (\(name))")
        }
        return .authenticated(identity, serverMessage: .empty)
    }

    /// Parses `n,a=ann,^Aauth=Bearer token^A^A`. Pairs other than `auth` are SASL extensions and are ignored.
    static func parseInitialResponse(of text: String) -> (
        authorizationID: String, token: Substring
    )? {
        let fields = text.split(separator: separator, omittingEmptySubsequences: false)
        guard fields.count >= 4, fields.suffix(2).allSatisfy(\.isEmpty) else { return nil }
        let header = fields[0].split(separator: ",", omittingEmptySubsequences: false)
        guard header.count == 3, header[0] == "n", header[2].isEmpty,
            header[1].isEmpty || header[1].hasPrefix("a="),
            let authorizationID = ScramAttributes.unescaped(String(header[1].dropFirst(2))),
            let auth = fields.first(where: { $0.hasPrefix("auth=") })?.dropFirst("auth=".count)
        else { return nil }
        let tokens = auth.split(separator: " ")
        guard tokens.count == 2, tokens[0].lowercased() == "bearer" else { return nil }
        return (authorizationID, tokens[1])
    }
}
