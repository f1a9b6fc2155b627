internal import Model
internal import SASL
internal import Synchronization

/// The current OpenID Connect tokens of one console session.
///
/// The session's Kafka clients read the current access token each time they authenticate. After a token refresh, the
/// session can therefore keep the same clients, with their connections and cached data.
struct OpenIDGrant: Sendable {
    private final class Storage: Sendable {
        let tokens: Mutex<OpenIDTokens>

        init(_ tokens: OpenIDTokens) { self.tokens = Mutex(tokens) }
    }

    /// The claim from which the brokers read the user's name.
    let subjectClaim: String
    let source: BearerTokenSource
    private let provider: OpenIDClient
    private let storage: Storage

    var tokens: OpenIDTokens { storage.tokens.withLock { $0 } }

    init(_ tokens: OpenIDTokens, from provider: OpenIDClient, subjectClaim: String) {
        let storage = Storage(tokens)
        (self.storage, self.provider, self.subjectClaim) = (storage, provider, subjectClaim)
        source = BearerTokenSource { storage.tokens.withLock { $0.accessToken } }
    }

    /// Throws `login_failed` if a claim other than `sub` names a super user. The provider assigns `sub`, but the
    /// owner of an account can often choose the other claims, and could choose a name such as `admin`.
    func checkName(superUsers: Set<Identifier>) throws(APIError) {
        let name = LoginRequest.subject(of: tokens.accessToken, in: subjectClaim)
        guard subjectClaim != "sub", superUsers.contains(Identifier("User:\(name)")) else { return }
        throw APIError(
            .loginFailed,
            "The account's claim \(subjectClaim) is \(name), which is the name of a super user of this cluster. "
                + "Single sign-on does not accept such an account. Use another account, or log in with Kafka "
                + "credentials.")
    }

    /// Obtains new tokens from the provider. Does nothing if the provider has issued no refresh token.
    ///
    /// - Throws: `login_failed` if the provider has revoked the grant, or has issued a token for another user.
    func refresh() async throws {
        let old = tokens
        guard let refreshToken = old.refreshToken else { return }
        let new = try await provider.refresh(refreshToken)
        guard
            LoginRequest.subject(of: new.accessToken, in: subjectClaim)
                == LoginRequest.subject(of: old.accessToken, in: subjectClaim)
        else { throw APIError(.loginFailed, "The refreshed access token names another user.") }
        storage.tokens.withLock { $0 = new }
    }
}
