internal import Bytes
internal import ClientRuntime
internal import HTTPClient
internal import Model
internal import Platform
internal import Ports
internal import SASL
internal import TextFormats

/// The console's client of an OpenID Connect provider, for the authorization code flow with PKCE (decision 0524).
///
/// A method throws `login_failed` if the provider has rejected the request or sent invalid tokens, and `unavailable` if
/// a later request may succeed.
actor OpenIDClient {
    /// The maximum number of concurrent requests that exchange an authorization code for tokens.
    ///
    /// Anonymous visitors can trigger these requests. The limit lets the requests occupy only half of the HTTP client's
    /// threads. The other half stays available for refreshing the tokens of logged-in users.
    private static let exchangesMax = 8
    private static let requestTimeout = Duration.seconds(8)
    /// How long the console caches the provider's discovery document. The time is short, because fetching the document
    /// also checks that the provider is up. If the provider is down, the login page shows an error and does not
    /// redirect the browser to the provider.
    private static let discoveryMaxAge = Duration.seconds(2)
    private static let responseBytesMax = 256 << 10
    private static let parameterBytesMax = 8 << 10

    private let settings: OpenIDSettings
    private let fetch: @Sendable (HTTPClientRequest) async throws(APIError) -> JSONValue
    private let discovery: CachedValue<Result<OpenIDEndpoints, APIError>>
    private var attempts = OpenIDAttempts(key: SessionStore.randomToken())
    private var exchangeCount = 0

    init(_ settings: OpenIDSettings, tls: TLSSettings) {
        let http = CurlHTTPClient(concurrencyMax: 2 * Self.exchangesMax)
        let fetch: @Sendable (HTTPClientRequest) async throws(APIError) -> JSONValue = {
            request throws(APIError) in try await Self.send(request, using: http, tls: tls)
        }
        (self.settings, self.fetch) = (settings, fetch)
        discovery = CachedValue(maxAge: Self.discoveryMaxAge) {
            let url = OpenIDEndpoints.discoveryURL(of: settings.issuer)
            do throws(APIError) {
                let document = try await fetch(HTTPClientRequest(url: url))
                return .success(try OpenIDEndpoints(discovery: document, settings: settings))
            } catch {
                return .failure(error)
            }
        }
    }

    /// Starts a login. Returns the URL of the provider's login page, and a value (`ticket`) that the browser must keep
    /// in a cookie until the login completes.
    func begin() async throws -> (url: String, ticket: String) {
        let endpoints = try await discovery.value().get()
        let attempt = try attempts.begin(
            random: SessionStore.randomToken(), now: SystemClock.wall())
        return (endpoints.authorizationURL(for: attempt), attempt.ticket)
    }

    /// Completes a login with the parameters of the provider's authorization response (RFC 6749 §4.1.2).
    func complete(_ response: Parameters, ticket: String?) async throws -> OpenIDTokens {
        func parameter(_ name: String) throws(APIError) -> String? {
            try response.optionalText(name, bytesMax: Self.parameterBytesMax)
        }
        // Check the OAuth `state` parameter first, because any site can redirect a browser to the console with forged
        // parameters.
        let attempt = try attempts.resume(
            ticket: ticket, state: try parameter("state") ?? "", now: SystemClock.wall())
        guard try parameter("iss") ?? settings.issuer == settings.issuer else {
            throw APIError(.loginFailed, "The response came from another issuer (RFC 9207).")
        }
        guard let code = try parameter("code") else { throw Self.rejection(response.values) }
        guard exchangeCount < Self.exchangesMax else { throw APIError.tooManyLogins }
        exchangeCount += 1
        defer { exchangeCount -= 1 }
        let endpoints = try await discovery.value().get()
        let tokens = try OpenIDTokens(
            try await fetch(endpoints.tokenRequest(code: code, for: attempt)))
        // The keys are fetched for each login, so a key rotation takes effect at once.
        let keys = try JWKS(parsing: try await fetch(HTTPClientRequest(url: endpoints.keys)).text())
        try tokens.checkIDToken(
            nonce: attempt.nonce, keys: keys, settings: settings, now: SystemClock.wall())
        try attempts.complete(attempt)
        return tokens
    }

    func refresh(_ refreshToken: String) async throws -> OpenIDTokens {
        let request = try await discovery.value().get().tokenRequest(refreshToken: refreshToken)
        return try OpenIDTokens(try await fetch(request), refreshing: refreshToken)
    }

    private static func send(
        _ unsent: HTTPClientRequest, using http: CurlHTTPClient, tls: TLSSettings
    ) async throws(APIError) -> JSONValue {
        var request = unsent
        request.headers.append(HTTPHeaderField("Accept", "application/json"))
        (request.tls, request.responseBytesMax) = (tls, responseBytesMax)
        (request.connectTimeout, request.timeout) = (requestTimeout, requestTimeout)
        let response: HTTPClientResponse
        do { response = try await http.response(to: request) } catch {
            throw APIError(.unavailable, "The identity provider did not respond: \(error).")
        }
        let body = JSONValue(bytes: response.body)
        if response.isSuccess, let body { return body }
        // A POST request always goes to the token endpoint, so these statuses mean that the provider has rejected the
        // authorization code or the refresh token. The standard status is 400, but some providers respond with 403.
        if request.method == "POST", [400, 401, 403].contains(response.status) {
            throw rejection(body ?? .null)
        }
        throw APIError(
            .unavailable,
            "The identity provider sent an unusable response with the HTTP status \(response.status) for "
                + "\(request.url).")
    }

    /// Converts the identity provider's OAuth error response to a login error (RFC 6749 §4.1.2.1 and §5.2).
    private static func rejection(_ response: JSONValue) -> APIError {
        let details = ["error", "error_description"].compactMap {
            response[$0]?.string?.prefix(200)
        }
        let cause = details.isEmpty ? "" : " (\(details.joined(separator: ": ")))"
        return APIError(.loginFailed, "The identity provider rejected the login\(cause).")
    }
}
