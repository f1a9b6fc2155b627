internal import Bytes
internal import Model

/// The server's half of OAUTHBEARER (RFC 7628 §3): the client shows a token, and hears what is wrong with it before
/// he is sent away.
struct BearerServer: Sendable {
    private let rules: TokenRules
    /// What was wrong.
    private var refusal: LoginRefusal?

    init(_ rules: TokenRules) { self.rules = rules }

    private static let mark: Character = "\u{1}"

    mutating func received(
        _ message: SharedBytes, _ knowledge: LoginKnowledge
    ) throws(LoginRefusal) -> ServerExchange.Step {
        if let refusal { throw refusal }
        guard let text = message.utf8, let (authorizationID, token) = Self.parts(of: text) else {
            throw LoginRefusal(cause: "the client's message is none of OAUTHBEARER")
        }
        let identity: ProvenIdentity
        do throws(LoginRefusal) {
            guard let token = WebToken(token) else {
                throw LoginRefusal(cause: "the token is no JSON web token")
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

    /// `n,a=ann,^Aauth=Bearer token^A^A` in its parts. Other pairs than `auth` are extensions, which nobody asks for.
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
