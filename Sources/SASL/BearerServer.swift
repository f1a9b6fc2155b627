internal import Bytes
internal import Model

/// The server side of OAUTHBEARER (RFC 7628 §3). If the client's token is invalid, the server sends an error challenge
/// and fails the authentication on the client's next message.
struct BearerServer: Sendable {
    private let rules: TokenRules
    /// The validation failure to throw once the client has acknowledged the error challenge.
    private var refusal: LoginRefusal?

    init(_ rules: TokenRules) { self.rules = rules }

    private static let mark: Character = "\u{1}"

    mutating func received(
        _ message: SharedBytes, _ knowledge: LoginKnowledge
    ) throws(LoginRefusal) -> ServerExchange.Step {
        if let refusal { throw refusal }
        guard let text = message.utf8, let (authorizationID, token) = Self.parts(of: text) else {
            throw LoginRefusal(cause: "the client sent a malformed OAUTHBEARER message")
        }
        let identity: ProvenIdentity
        do throws(LoginRefusal) {
            guard let token = WebToken(token) else {
                throw LoginRefusal(cause: "the token is not a valid JWT")
            }
            identity = try token.identity(by: rules, knowledge.tokenKeys, at: knowledge.now)
        } catch {
            let told = #"{"status":"invalid_token"}"#
            refusal = LoginRefusal(told: told, cause: error.cause)
            return .challenge(SharedBytes(utf8: told))
        }
        let name = identity.principal.principalName
        guard authorizationID.isEmpty || Identifier(authorizationID) == name else {
            throw .open(
                "Authentication failed: Client requested an authorization id (\(authorizationID)) "
                    + "that is different from the token's principal name (\(name))")
        }
        return .proved(identity, answer: .empty)
    }

    /// Parses `n,a=ann,^Aauth=Bearer token^A^A`. Pairs other than `auth` are SASL extensions and are ignored.
    private static func parts(of text: String) -> (authorizationID: String, token: Substring)? {
        let fields = text.split(separator: mark, omittingEmptySubsequences: false)
        guard fields.count >= 4, fields.suffix(2).allSatisfy(\.isEmpty) else { return nil }
        let header = fields[0].split(separator: ",", omittingEmptySubsequences: false)
        guard header.count == 3, header[0] == "n", header[2].isEmpty,
            header[1].isEmpty || header[1].hasPrefix("a="),
            let authorizationID = ScramText.unescaped(String(header[1].dropFirst(2))),
            let auth = fields.first(where: { $0.hasPrefix("auth=") })?.dropFirst("auth=".count)
        else { return nil }
        let words = auth.split(separator: " ")
        guard words.count == 2, words[0].lowercased() == "bearer" else { return nil }
        return (authorizationID, words[1])
    }
}
