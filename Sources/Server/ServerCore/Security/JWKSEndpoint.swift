internal import Bytes
internal import Configuration
internal import Health
internal import Model
internal import Ports
internal import SASL
internal import Synchronization
internal import Telemetry

/// The signing keys that an identity provider publishes over HTTP or HTTPS, like Kafka's `RefreshingHttpsJwks`. All
/// event loops share it.
///
/// The keys are fetched at startup, then periodically, and when a token names an unknown key, which is how a key
/// rotation is noticed. A failed fetch is retried with exponential backoff, and the previous keys stay in use.
/// Refreshing ends when this object is released.
final class JWKSEndpoint: JWKSSource {
    /// The minimum interval between fetches for unknown keys. Any unauthenticated client can name an unknown key.
    static let unknownKeyInterval = Duration.seconds(5)
    /// The maximum number of authentications that wait for a fetch. Further ones use the current keys.
    static let waitersMax = 4_096
    /// The maximum size in bytes of a key set.
    static let responseBytesMax = 1 << 20

    struct Schedule: Sendable {
        let refreshInterval: Duration
        let retryBackoff: Duration
        let retryBackoffMax: Duration
    }

    private struct State {
        var keys = JWKS()
        var isFetching = true
        var waiters: [@Sendable () -> Void] = []
        var nextUnknownKeyFetch = Instant.zero
        /// The number of consecutive failed fetches.
        var failures = 0
        var timer: TimerID?
    }

    private let request: HTTPClientRequest
    private let schedule: Schedule
    private let http: any HTTPTransport
    /// The loop that runs the refresh timer.
    private let loop: any EventLoop
    private let log: Log
    private let state = Mutex(State())

    /// Starts the first fetch.
    ///
    /// - Parameter previous: The endpoint that this one replaces after a dynamic change. If it has the same URL, its
    ///   keys stay in use until a fetch succeeds.
    init(
        _ request: HTTPClientRequest, _ schedule: Schedule, http: any HTTPTransport,
        loop: any EventLoop, log: Log, replacing previous: JWKSEndpoint? = nil
    ) {
        self.request = request
        self.schedule = schedule
        self.http = http
        self.loop = loop
        self.log = log
        if let previous, previous.request.url == request.url {
            let keys = previous.state.withLock { $0.keys }
            state.withLock { $0.keys = keys }
        }
        fetch()
    }

    /// Validates the listener's settings and starts the first fetch. Returns nil if `world` has no HTTP client, as in a
    /// dry run.
    convenience init?(
        url: String, _ settings: BrokerSettings, listener: String, _ world: NodeEnvironment,
        _ log: Log, replacing previous: JWKSEndpoint?
    ) throws(LoginError) {
        try world.requireIdentityProvider().checkAllowed(oauthURL: url)
        var request = HTTPClientRequest(url: url)
        do throws(ConfigError) {
            request.tls = try TLSSettings(
                loginOptions: settings.loginOptions(of: listener, by: .oauthBearer) ?? [:])
        } catch {
            throw LoginError(error.description)
        }
        // The timeout is shorter than that of an authentication which waits for the fetch.
        request.timeout = .seconds(20)
        request.responseBytesMax = Self.responseBytesMax
        request.redirectsMax = 3
        func interval(_ suffix: String) -> Duration {
            let name = "sasl.oauthbearer.jwks.endpoint.\(suffix)"
            let value = settings.text(name, of: listener, by: .oauthBearer).flatMap { Int64($0) }
            return .milliseconds(min(max(value ?? 0, 10), 1 << 40))
        }
        let schedule = Schedule(
            refreshInterval: interval("refresh.ms"), retryBackoff: interval("retry.backoff.ms"),
            retryBackoffMax: interval("retry.backoff.max.ms"))
        guard let http = world.httpClient else { return nil }
        self.init(
            request, schedule, http: http, loop: world.dataLoops[0], log: log, replacing: previous)
    }

    func keys(at now: Instant) -> JWKS { state.withLock { $0.keys } }

    func refreshIfKeyIsUnknown(
        in message: SharedBytes, at now: Instant, then done: @escaping @Sendable () -> Void
    ) -> Bool {
        guard keys(at: now).lacksKey(forClientMessage: message) else { return false }
        let (isWaiting, startsFetch) = state.withLock { state -> (Bool, Bool) in
            guard state.waiters.count < Self.waitersMax,
                state.isFetching || now >= state.nextUnknownKeyFetch
            else { return (false, false) }
            state.waiters.append(done)
            guard !state.isFetching else { return (true, false) }
            state.isFetching = true
            state.nextUnknownKeyFetch = now + Self.unknownKeyInterval
            return (true, true)
        }
        if startsFetch { fetch() }
        return isWaiting
    }

    /// Sends the request. The caller must have set `isFetching`.
    private func fetch() {
        http.send(request) { [self] result in
            let keys = parse(result)
            loop.post { [self] in finishFetch(keys) }
        }
    }

    /// Returns the fetched keys. Logs the cause and returns nil if the fetch failed.
    private func parse(_ result: Result<HTTPClientResponse, HTTPClientError>) -> JWKS? {
        let cause: String
        switch result {
        case .failure(let error): cause = error.description
        case .success(let response) where !response.isSuccess:
            cause = "HTTP status \(response.status)"
        case .success(let response):
            do throws(JWKS.ParseError) {
                return try JWKS(parsing: response.body.utf8 ?? "")
            } catch {
                cause = "the response is not a valid JWKS: \(error)"
            }
        }
        log.write(
            .error, "jwksReloadFailed", peer: request.url,
            [
                "url": request.url, "cause": cause,
                "effect": "The node retries and keeps its previous keys.",
                "remedy": Remedy.checkKeySetURL,
            ])
        return nil
    }

    private func finishFetch(_ keys: JWKS?) {
        let (waiters, failures, previousTimer) = state.withLock { state in
            state.keys = keys ?? state.keys
            state.failures = keys == nil ? state.failures + 1 : 0
            state.isFetching = false
            defer { state.waiters = [] }
            return (state.waiters, state.failures, state.timer)
        }
        if let previousTimer { loop.cancelTimer(previousTimer) }
        let delay =
            failures == 0
            ? schedule.refreshInterval
            : schedule.retryBackoff.doubled(failures - 1, upTo: schedule.retryBackoffMax)
        let timer = loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.refresh() }
        state.withLock { $0.timer = timer }
        for waiter in waiters { waiter() }
    }

    private func refresh() {
        let wasFetching = state.withLock { state in
            defer { state.isFetching = true }
            return state.isFetching
        }
        if !wasFetching { fetch() }
    }
}
