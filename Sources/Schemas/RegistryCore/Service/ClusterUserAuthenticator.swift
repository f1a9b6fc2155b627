internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports
internal import SASL
internal import Wire
internal import WireMessages

/// An authenticator that verifies HTTP clients as users of the cluster (docs/design/schema-registry.md).
///
/// The registry connects to a broker with the client's credentials and requests the client's permissions over that
/// connection. The broker therefore applies its own users, ACLs and super users.
final class ClusterUserAuthenticator {
    typealias Credentials = BasicAuthenticator.Credentials
    typealias Verdict = BasicAuthenticator.Verdict<UserSession>
    typealias Completion = (Verdict) -> Void

    /// The time for which a password is accepted without a new login.
    private static let sessionLifetime = Duration.seconds(30)
    private static let sessionsMax = 256
    private static let pendingLoginsMax = 64

    private let logins: [RegistryServiceConfiguration.Login]
    private let runtime: ClientRuntime
    private var sessions: [Credentials: UserSession] = [:]
    private var pending: [Credentials: [Completion]] = [:]

    init(logins: [RegistryServiceConfiguration.Login], runtime: ClientRuntime) {
        (self.logins, self.runtime) = (logins, runtime)
    }

    /// Verifies a password. Concurrent calls with the same credentials share one login.
    func verify(_ credentials: Credentials, then: @escaping Completion) {
        guard !credentials.user.isEmpty, !credentials.password.isEmpty else {
            return then(.rejected)
        }
        if let session = sessions[credentials], session.isUsable { return then(.accepted(session)) }
        guard pending[credentials] != nil || pending.count < Self.pendingLoginsMax else {
            // Count this attempt as a failed login. Otherwise an attacker could guess passwords without limit by
            // testing them against the cached sessions above.
            return then(
                .unavailable(
                    cause: "Too many logins are in progress. Retry later.", countsAsFailure: true))
        }
        pending[credentials, default: []].append(then)
        if pending[credentials]?.count == 1 { logIn(credentials, errors: []) }
    }

    /// Tries the next entry of `logins`. `errors` has the error of each entry that has already failed.
    private func logIn(_ credentials: Credentials, errors: [RegistryError]) {
        let attempt = errors.count
        guard attempt < logins.count else {
            guard let outage = errors.last(where: { $0.code != .unauthorized }) else {
                return completeLogin(credentials, .rejected)
            }
            let wasRejected = errors.contains { $0.code == .unauthorized }
            return completeLogin(
                credentials, .unavailable(cause: outage.description, countsAsFailure: wasRejected))
        }
        var client = logins[attempt].client
        let (user, password) = (credentials.user.text, credentials.password.text)
        if case .scram(let mechanism) = logins[attempt].mechanism {
            client.credentials = .scram(mechanism, user: user, password: password, isToken: false)
        } else {
            client.credentials = .plain(user: user, password: password)
        }
        let session = UserSession(LoopAdmin(client, runtime: runtime))
        session.loadPermissions(of: []) { [self] result in
            guard case .failure(let error) = result else {
                return cacheSession(session, for: credentials)
            }
            session.close()
            logIn(credentials, errors: errors + [error])
        }
    }

    private func cacheSession(_ session: UserSession, for credentials: Credentials) {
        if sessions.count >= Self.sessionsMax,
            let oldest = sessions.min(by: { $0.value.createdAt < $1.value.createdAt })
        {
            sessions.removeValue(forKey: oldest.key)?.close()
        }
        sessions[credentials] = session
        let loop = runtime.loop
        loop.scheduleTimer(at: loop.now + Self.sessionLifetime) { [self] in
            if sessions[credentials] === session { sessions[credentials] = nil }
            // Close the connection later, because requests in progress may still use it.
            loop.scheduleTimer(at: loop.now + Self.sessionLifetime) { session.close() }
        }
        completeLogin(credentials, .accepted(session))
    }

    private func completeLogin(_ credentials: Credentials, _ verdict: Verdict) {
        for completion in pending.removeValue(forKey: credentials) ?? [] { completion(verdict) }
    }
}

/// A connection to the cluster with the credentials of one user.
final class UserSession {
    private static let requestTimeout = Duration.seconds(8)
    private static let topicsPerRequestMax = 500
    /// How long loaded permissions are cached.
    private static let cacheLifetime = Duration.seconds(1)

    let createdAt: Instant
    /// False if a request on this connection has failed. The user's next request then logs in again.
    private(set) var isUsable = true
    private let client: LoopAdmin
    private var cache = TopicPermissions()
    private var cacheExpiresAt = Instant.zero

    init(_ client: LoopAdmin) { (self.client, createdAt) = (client, client.loop.now) }

    /// The permissions that were loaded recently.
    var recentPermissions: TopicPermissions {
        client.loop.now < cacheExpiresAt ? cache : [:]
    }

    /// Requests the user's authorized operations (KIP-430). The topics need not exist.
    func loadPermissions(
        of topics: ArraySlice<Identifier>, into loaded: TopicPermissions = [:],
        then: @escaping (Result<TopicPermissions, RegistryError>) -> Void
    ) {
        let names = topics.prefix(Self.topicsPerRequestMax)
        var request = MetadataRequest(names: Array(names))
        request.includeTopicAuthorizedOperations = true
        client.send(request, versions: 8...13, within: Self.requestTimeout) { [self] result in
            guard let response = result.value?.message else {
                return then(.failure(invalidateSession(result.error)))
            }
            var loaded = loaded
            for name in names { loaded[name] = 0 }
            for topic in response.topics where topic.errorCode != .topicAuthorizationFailed {
                if let name = topic.name { loaded[name] = max(topic.topicAuthorizedOperations, 0) }
            }
            guard names.count == topics.count else {
                return loadPermissions(of: topics.dropFirst(names.count), into: loaded, then: then)
            }
            let now = client.loop.now
            if now >= cacheExpiresAt { (cache, cacheExpiresAt) = ([:], now + Self.cacheLifetime) }
            cache.merge(loaded) { $1 }
            then(.success(loaded))
        }
    }

    func close() { client.close() }

    private func invalidateSession(_ error: ClientError?) -> RegistryError {
        isUsable = false
        if case .authenticationFailed? = error {
            return RegistryError(
                .unauthorized,
                "Unauthorized. The cluster has rejected the user name or the password.")
        }
        return RegistryError(
            .unavailable,
            "The cluster could not check the credentials. Retry later. Cause: \(error ?? .closed)")
    }
}
