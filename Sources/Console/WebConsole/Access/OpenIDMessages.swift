internal import Bytes
internal import HTTP
internal import Model
internal import Ports
internal import SASL
internal import TextFormats

/// The endpoints of an OpenID Connect provider, and the requests that the console sends to them.
struct OpenIDEndpoints: Sendable {
    private let settings: OpenIDSettings
    private let authorization: String
    private let token: String
    /// The URL of the provider's signing keys (JWKS).
    let keys: String

    /// Returns the URL of the provider's discovery document (OpenID Connect Discovery §4).
    static func discoveryURL(of issuer: String) -> String {
        issuer + (issuer.hasSuffix("/") ? "" : "/") + ".well-known/openid-configuration"
    }

    init(discovery document: JSONValue, settings: OpenIDSettings) throws(APIError) {
        let issuer = document["issuer"]?.string ?? ""
        guard Identifier(issuer) == Identifier(settings.issuer) else {
            throw APIError(
                .unavailable,
                "The identity provider's issuer is \"\(issuer.prefix(200))\". Correct console.oidc.issuer.url."
            )
        }
        // If the issuer uses HTTPS, require HTTPS for all its endpoints, so that no secret is sent unencrypted.
        let schemes =
            settings.issuer.hasPrefix("https://") ? ["https://"] : ["https://", "http://"]
        func endpoint(_ name: String) throws(APIError) -> String {
            guard let url = document[name]?.string, schemes.contains(where: url.hasPrefix) else {
                throw APIError(
                    .unavailable, "The identity provider's configuration has no valid \(name).")
            }
            return url
        }
        self.settings = settings
        authorization = try endpoint("authorization_endpoint")
        (token, keys) = (try endpoint("token_endpoint"), try endpoint("jwks_uri"))
    }

    /// Returns the URL at which the user logs in (OpenID Connect Core §3.1.2.1).
    func authorizationURL(for attempt: OpenIDAttempts.Attempt) -> String {
        let query = [
            ("response_type", "code"), ("client_id", settings.clientID),
            ("redirect_uri", settings.redirectURL),
            ("scope", settings.scopes.joined(separator: " ")), ("state", attempt.state),
            ("nonce", attempt.nonce), ("code_challenge", attempt.codeChallenge),
            ("code_challenge_method", "S256"),
        ]
        return authorization + (authorization.contains("?") ? "&" : "?")
            + Self.encoded(query + settings.authorizationParameters.map { ($0.name, $0.value) })
    }

    /// Returns the request that exchanges an authorization code for tokens (RFC 6749 §4.1.3).
    func tokenRequest(code: String, for attempt: OpenIDAttempts.Attempt) -> HTTPClientRequest {
        tokenRequest([
            ("grant_type", "authorization_code"), ("code", code),
            ("redirect_uri", settings.redirectURL), ("code_verifier", attempt.codeVerifier),
        ])
    }

    /// Returns the request for a new access token (RFC 6749 §6).
    func tokenRequest(refreshToken: String) -> HTTPClientRequest {
        tokenRequest([("grant_type", "refresh_token"), ("refresh_token", refreshToken)])
    }

    private func tokenRequest(_ grant: [(String, String)]) -> HTTPClientRequest {
        var form = grant
        var headers = [HTTPHeaderField("Content-Type", "application/x-www-form-urlencoded")]
        if let secret = settings.clientSecret {
            let pair = [settings.clientID, secret].map(PercentEncoding.encode).joined(
                separator: ":")
            headers.append(
                HTTPHeaderField("Authorization", "Basic " + SharedBytes(utf8: pair).base64))
        } else {
            form.append(("client_id", settings.clientID))
        }
        return HTTPClientRequest(
            method: "POST", url: token, headers: headers,
            body: SharedBytes(utf8: Self.encoded(form)))
    }

    private static func encoded(_ form: [(String, String)]) -> String {
        form.map { "\(PercentEncoding.encode($0))=\(PercentEncoding.encode($1))" }
            .joined(separator: "&")
    }
}

/// The tokens that a provider has issued for one user (OpenID Connect Core §3.1.3.3). The tokens never leave the
/// console, except for the access token, which the console presents to the cluster.
struct OpenIDTokens: Sendable {
    /// The minimum and maximum time between two token refreshes. The maximum limits how long a session stays valid
    /// after the provider has revoked the user's grant.
    static let refreshPause = Duration.seconds(1)...Duration.minutes(5)

    let accessToken: String
    /// The `exp` claim of the access token, after which the brokers reject the token.
    let expiry: Timestamp
    let refreshToken: String?
    private let idToken: String?

    /// Parses a successful response from the identity provider's token endpoint.
    ///
    /// - Parameter previous: The refresh token that the console sent in the request, if any. If the response has no new
    ///   refresh token, the console keeps using `previous`.
    init(_ response: JSONValue, refreshing previous: String? = nil) throws(APIError) {
        guard let text = response["access_token"]?.string, let expiry = JWT(text[...])?.time("exp")
        else {
            throw APIError(
                .loginFailed,
                "The identity provider's access token is not a JWT with an expiration time, so the brokers cannot "
                    + "validate it. Configure the provider to issue JWT access tokens for this cluster."
            )
        }
        (accessToken, self.expiry) = (text, expiry)
        refreshToken = response["refresh_token"]?.string ?? previous
        idToken = response["id_token"]?.string
    }

    /// Validates the ID token of a login (OpenID Connect Core §3.1.3.7). The brokers validate the access token.
    func checkIDToken(nonce: String, keys: JWKS, settings: OpenIDSettings, now: Timestamp)
        throws(APIError)
    {
        func invalid(_ cause: String) -> APIError {
            APIError(.loginFailed, "The identity provider's ID token is invalid: \(cause).")
        }
        guard let token = idToken.flatMap({ JWT($0[...]) }) else {
            throw invalid("the token is missing or is not a JWT")
        }
        var rules = JWTValidationRules()
        rules.issuer = Identifier(settings.issuer)
        rules.audiences = [Identifier(settings.clientID)]
        do { _ = try token.identity(by: rules, keys, at: now) } catch { throw invalid(error.cause) }
        guard token.claims["nonce"]?.string == nonce else {
            throw invalid("the token's nonce belongs to another login")
        }
        let hasOneAudience = token.claims["aud"]?.array?.count ?? 1 == 1
        guard token.claims["azp"]?.string.map({ $0 == settings.clientID }) ?? hasOneAudience else {
            throw invalid("the token was issued to another client (azp claim)")
        }
    }

    /// Returns the pause before the next refresh, or nil if the access token has expired. The pause is half of the
    /// token's remaining lifetime, so a failed refresh is retried several times before the token expires.
    func pauseBeforeRefresh(now: Timestamp) -> Duration? {
        guard now < expiry else { return nil }
        let half = Duration.milliseconds((expiry.rawValue - now.rawValue) / 2)
        return min(max(half, Self.refreshPause.lowerBound), Self.refreshPause.upperBound)
    }
}
