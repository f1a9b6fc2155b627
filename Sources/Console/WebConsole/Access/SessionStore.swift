internal import Diagnostics
internal import ClientRuntime
internal import HTTP
internal import Health
internal import Model
internal import Platform
internal import Ports
internal import SASL
internal import Telemetry

/// The login session of one browser. If the cluster has no authentication, all browsers share one session.
struct Session: Sendable {
    /// The name of the user who logged in, or nil.
    let user: Identifier?
    let csrfToken: String
    let identity: ClientIdentity

    var principal: String { "User:\(user?.text ?? "ANONYMOUS")" }
}

/// The store of the console's login sessions. Sessions exist only in memory, so a restart logs every user out.
actor SessionStore {
    /// The time after which even an active session ends.
    private static let lifetime = Duration.hours(12)
    private static let concurrentLoginsMax = 4
    private static let loginTimeout = Duration.seconds(10)
    /// The pause between two verifications of the sessions' credentials.
    private static let verificationInterval = Duration.seconds(10)
    /// The maximum number of distinct credentials per user. Each set of credentials has its own connections and its own
    /// usage sampler.
    private static let identitiesPerUserMax = 4

    struct NewSession {
        let id: String
        let session: Session
        /// The token that identifies this browser to `LoginThrottle` in later logins.
        let deviceToken: String
    }

    private struct StoredSession {
        let session: Session
        let login: LoginRequest
        let expiry: Instant
        var lastUse: Instant
        /// The task that refreshes the tokens of a login with OpenID Connect.
        let refresher: Task<Void, Never>?
    }

    /// The CSRF token of requests without a session.
    nonisolated let anonymousToken = SessionStore.randomToken()
    private let settings: ConsoleSettings
    private let runtime: ClientRuntime
    private let log: Log
    private var entries: [String: StoredSession] = [:]
    private var sharedIdentity: ClientIdentity?
    private var throttle = LoginThrottle()
    private var loginCount = 0
    private var verifier: Task<Void, Never>?

    init(_ settings: ConsoleSettings, runtime: ClientRuntime, log: Log) {
        (self.settings, self.runtime, self.log) = (settings, runtime, log)
    }

    /// Returns the session of a cluster without authentication.
    func sharedSession(_ client: ClientConfiguration) -> Session {
        let identity = sharedIdentity ?? ClientIdentity(client, runtime: runtime, settings)
        sharedIdentity = identity
        return Session(user: nil, csrfToken: anonymousToken, identity: identity)
    }

    /// Returns the session with this ID and resets its idle timeout, or nil if it is unknown or has expired.
    func activeSession(_ id: String?) -> Session? {
        removeExpiredSessions()
        guard let id else { return nil }
        entries[id]?.lastUse = SystemClock.monotonic()
        return entries[id]?.session
    }

    /// Tries the request's credentials in order, and starts a session with the first credentials that the cluster
    /// accepts.
    func logIn(
        _ login: LoginRequest, to base: ClientConfiguration, attempt: LoginThrottle.Attempt
    ) async throws -> NewSession {
        guard loginCount < Self.concurrentLoginsMax else { throw APIError.tooManyLogins }
        // Do not throttle a login with OpenID Connect, because the provider has already authenticated the user.
        //
        // Throttling could also lock users out. The throttle counts failed logins per client address, and behind a
        // proxy all browsers share one address. One visitor's failed logins could then block single sign-on for
        // everyone.
        let counters = login.grant == nil ? throttle.counters(for: attempt) : []
        if let wait = throttle.begin(counters, now: SystemClock.monotonic()) {
            throw APIError(rejection: .tooManyFailedLogins(retryAfter: wait))
        }
        loginCount += 1
        defer { loginCount -= 1 }
        let (user, candidates) = try await login.resolveCredentials(
            base, node: settings.node, transport: runtime.transport)
        for (index, client) in candidates.enumerated() {
            do {
                guard try await clusterAcceptsCredentials(client) else { continue }
            } catch {
                // The cluster is unavailable. Do not count a failed login unless an earlier attempt was rejected.
                if index == 0 { throttle.withdraw(counters) }
                throw error
            }
            throttle.withdraw(counters)
            return startSession(user, client, login)
        }
        throw login.grant == nil ? APIError.credentialsRejected : .accessTokenRejected
    }

    func endSession(_ id: String) {
        entries[id]?.refresher?.cancel()
        guard let identity = entries.removeValue(forKey: id)?.session.identity,
            !entries.values.contains(where: { $0.session.identity === identity })
        else { return }
        Task { await identity.view.close() }
    }

    /// Returns true if the cluster accepts the credentials. The check opens a new connection, because an existing
    /// connection stays open after a password change.
    private func clusterAcceptsCredentials(_ client: ClientConfiguration) async throws(ClientError)
        -> Bool
    {
        do throws(ClientError) {
            _ = try await withTemporaryAdmin(client, runtime, timeout: Self.loginTimeout) {
                admin throws(ClientError) in try await admin.describeCluster()
            }
            return true
        } catch .authenticationFailed {
            return false
        }
    }

    private func startSession(
        _ user: Identifier, _ client: ClientConfiguration, _ login: LoginRequest
    )
        -> NewSession
    {
        removeExpiredSessions()
        if entries.count >= settings.sessionsMax {
            // Evict a session of the user with the most sessions, so that repeated logins cannot log other users out.
            let byUser = Dictionary(grouping: entries, by: \.value.session.user)
            let most = byUser.values.map(\.count).max() ?? 0
            let candidates =
                byUser[user].flatMap { $0.count == most ? $0 : nil }
                ?? Array(byUser.values.filter { $0.count == most }.joined())
            if let oldest = candidates.min(by: { $0.value.lastUse < $1.value.lastUse }) {
                endSession(oldest.key)
            }
        }
        let (id, now) = (Self.randomToken(), SystemClock.monotonic())
        let session = Session(
            user: user, csrfToken: Self.randomToken(),
            identity: findOrCreateIdentity(of: user, client))
        entries[id] = StoredSession(
            session: session, login: login, expiry: now + Self.lifetime, lastUse: now,
            refresher: login.grant.map { grant in
                Task { await refreshTokens(grant, ofSession: id, principal: session.principal) }
            })
        if verifier == nil { verifier = Task { await verifySessionsPeriodically() } }
        return NewSession(
            id: id, session: session,
            deviceToken: throttle.deviceToken(of: user, fresh: Self.randomToken()))
    }

    /// Returns the user's `ClientIdentity` for these credentials, and creates it if necessary. If the user has too many
    /// identities, this method ends the sessions of the least recently used identity.
    private func findOrCreateIdentity(of user: Identifier, _ client: ClientConfiguration)
        -> ClientIdentity
    {
        // Compare the user name byte by byte, because comparing credentials treats Unicode-equivalent names as equal.
        let own = distinctIdentities(in: entries.values.filter { $0.session.user == user }).map(
            \.session.identity)
        let existing = own.first {
            let known = $0.view.configuration
            return known.credentials == client.credentials
                && known.tls?.keyStore == client.tls?.keyStore
        }
        if let existing { return existing }
        own.dropFirst(Self.identitiesPerUserMax - 1).forEach(endSessions)
        return ClientIdentity(client, runtime: runtime, settings)
    }

    /// Returns the most recently used session of each `ClientIdentity`, with the most recent session first.
    private func distinctIdentities(in all: [StoredSession]) -> [StoredSession] {
        var seen: Set<ObjectIdentifier> = []
        return all.sorted { $0.lastUse > $1.lastUse }.filter {
            seen.insert(ObjectIdentifier($0.session.identity)).inserted
        }
    }

    private func endSessions(of identity: ClientIdentity) {
        for (id, entry) in entries where entry.session.identity === identity { endSession(id) }
    }

    private func removeExpiredSessions() {
        let now = SystemClock.monotonic()
        for (id, entry) in entries
        where now >= entry.expiry || now - entry.lastUse >= settings.sessionTimeout {
            endSession(id)
        }
    }

    /// Periodically ends the sessions that have expired or whose credentials were revoked. The console must check this
    /// itself, because brokers keep such connections open unless `connections.max.reauth.ms` is set.
    private func verifySessionsPeriodically() async {
        while !entries.isEmpty {
            do { try await Task.sleep(for: Self.verificationInterval) } catch { break }
            removeExpiredSessions()
            for entry in distinctIdentities(in: Array(entries.values))
            where await hasRevokedCredentials(entry) {
                log.info("consoleSessionRevoked", ["principal": entry.session.principal])
                endSessions(of: entry.session.identity)
                if let user = entry.session.user { throttle.revokeDeviceToken(of: user) }
            }
        }
        verifier = nil
    }

    /// Refreshes a session's tokens periodically until the session ends. This method ends the session itself in two
    /// cases:
    ///
    /// - The identity provider rejects a refresh.
    /// - The access token expires, because the provider is unavailable or has issued no refresh token.
    private func refreshTokens(_ grant: OpenIDGrant, ofSession id: String, principal: String) async
    {
        var cause = "The access token has expired."
        while let pause = grant.tokens.pauseBeforeRefresh(now: SystemClock.wall()) {
            do { try await Task.sleep(for: pause) } catch { return }
            do { try await grant.refresh() } catch {
                let failure = APIError(error)
                if failure.code == .loginFailed {
                    cause = failure.message
                    break
                }
                log.warn(
                    "consoleTokenRefreshFailed", ["principal": principal, "cause": failure.message])
            }
        }
        log.info("consoleSessionRevoked", ["principal": principal, "cause": cause])
        endSession(id)
    }

    /// Returns true if the cluster now rejects the session's credentials. Returns false if the cluster is unavailable,
    /// because operators need the console most during an outage.
    private func hasRevokedCredentials(_ entry: StoredSession) async -> Bool {
        let client = entry.session.identity.view.configuration
        do {
            _ = try await entry.login.resolveCredentials(
                client, node: settings.node, transport: runtime.transport)
            return try await !clusterAcceptsCredentials(client)
        } catch {
            return APIError(error).code == .loginFailed
        }
    }

    /// Returns 244 bits from the kernel's random number generator as URL-safe text.
    static func randomToken() -> String {
        let entropy = LinuxEntropy()
        return UUID.random(entropy.next).description + UUID.random(entropy.next).description
    }
}
