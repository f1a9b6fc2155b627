internal import Bytes
internal import HTTPClient
internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// The access token of one OAuth client, shared by all its connections (KIP-768).
///
/// The first authentication after `refreshWindowFactor` of the token's lifetime requests a new token. If that fails,
/// the old token stays in use until it expires. One thread serves the cache, so concurrent authentications cause one
/// request.
final class OAuthTokenCache: Sendable {
    /// The minimum interval between two refreshes, which protects the endpoint from reconnecting clients.
    private static let refreshIntervalMin = Duration.seconds(1)
    private static let pendingMax = 1_000

    private struct State {
        var token: (value: AccessToken, expiry: Instant)?
        var lastError = LoginError("the token endpoint returned an expired token")
        var refreshAt = Instant.zero

        func validToken(at now: Instant) -> AccessToken? {
            token.flatMap { now < $0.expiry ? $0.value : nil }
        }
    }

    let pool = BoundedWorkerPool(
        name: "oauth-login", threadsMax: 1, pendingMax: OAuthTokenCache.pendingMax)
    let endpoint: OAuthTokenEndpoint
    private let http: CurlHTTPClient
    private let warn: @Sendable (String) -> Void
    private let state = Mutex(State())

    init(
        _ endpoint: OAuthTokenEndpoint, http: CurlHTTPClient,
        warn: @escaping @Sendable (String) -> Void
    ) {
        self.endpoint = endpoint
        self.http = http
        self.warn = warn
    }

    /// Returns an unexpired token. Call it only on `pool`, because it may block.
    func token() throws(LoginError) -> AccessToken {
        var current = state.withLock { $0 }
        if SystemClock.monotonic() >= current.refreshAt {
            refresh(&current)
            state.withLock { $0 = current }
        }
        guard let token = current.validToken(at: SystemClock.monotonic()) else {
            throw current.lastError
        }
        return token
    }

    private func refresh(_ state: inout State) {
        let hasToken = state.validToken(at: SystemClock.monotonic()) != nil
        do throws(LoginError) {
            // Retries would only delay connections that can use the old token.
            let token = try request(retryingFor: hasToken ? .zero : endpoint.retryBackoffMax)
            let now = SystemClock.monotonic()
            let window = token.lifetime * endpoint.refreshWindowFactor
            state = State(
                token: (token, now + token.lifetime),
                refreshAt: now + max(window, Self.refreshIntervalMin))
        } catch {
            state.lastError = LoginError(
                "The token request to \(endpoint.url) failed: \(error)",
                isRetriable: error.isRetriable)
            let now = SystemClock.monotonic()
            let remaining = state.token.map { $0.expiry - now } ?? .zero
            state.refreshAt =
                now + max(min(endpoint.retryBackoffMax, remaining), Self.refreshIntervalMin)
            if hasToken { warn("\(state.lastError). The previous token stays in use.") }
        }
    }

    private func request(retryingFor limit: Duration) throws(LoginError) -> AccessToken {
        let deadline = SystemClock.monotonic() + limit
        var backoff = max(endpoint.retryBackoff, .milliseconds(1))
        while true {
            do throws(LoginError) {
                return try requestOnce()
            } catch {
                guard error.isRetriable, SystemClock.monotonic() + backoff < deadline else {
                    throw error
                }
            }
            SystemThread.sleep(for: backoff)
            backoff *= 2
        }
    }

    private func requestOnce() throws(LoginError) -> AccessToken {
        let request = try AccessToken.request(to: endpoint, now: SystemClock.wall())
        let response: HTTPClientResponse
        do throws(HTTPClientError) {
            response = try http.perform(request)
        } catch {
            throw LoginError(error.description, isRetriable: error.isRetriable)
        }
        return try AccessToken(response, now: SystemClock.wall())
    }
}

/// The first step of the client side of OAUTHBEARER, with a token from a token endpoint.
struct OAuthBearerClient: BlockingMechanism {
    let cache: OAuthTokenCache
    let allowedURLs: AllowedOAuthURLs

    func evaluate(_ token: SharedBytes) throws(LoginError) -> SASLClientToken {
        try allowedURLs.check(cache.endpoint.url)
        let message = try cache.token().initialResponse(extensions: cache.endpoint.extensions)
        return SASLClientToken(message, isLast: true)
    }
}
