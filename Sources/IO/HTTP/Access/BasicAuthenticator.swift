public import Model
internal import Synchronization

/// HTTP Basic authentication (RFC 7617) with a limit on password guessing. The service verifies the passwords.
///
/// A client that has reached a limit is rejected even if its password is correct. Otherwise the response would still
/// reveal whether a guess is correct.
public final class BasicAuthenticator: Sendable {
    /// A user name and a password, which are compared byte by byte.
    public struct Credentials: Hashable, Sendable {
        public let user: Identifier
        public let password: Identifier
    }

    /// The result of the verification of a password.
    public enum Verdict<Session> {
        case accepted(Session)
        case rejected
        /// The verification has failed. `countsAsFailure` must be true if the correct password could have succeeded.
        case unavailable(cause: String, countsAsFailure: Bool)
    }

    private struct State {
        var throttle = LoginThrottle()
        /// The credentials that are being verified. Concurrent requests with the same credentials are one guess.
        var inProgress: Set<Credentials> = []
    }

    /// The limit on the length of a user name, which bounds the memory of the throttle.
    private static let userBytesMax = 1_024

    private let realm: String
    private let audit: AuditLog
    private let state = Mutex(State())

    public init(realm: String, audit: AuditLog) { (self.realm, self.audit) = (realm, audit) }

    /// Authenticates a request, and calls `then` with the user and the session or with the rejection.
    ///
    /// - Parameter verify: Verifies the credentials, and calls its second argument exactly once.
    public func authenticate<Session>(
        _ request: HTTPRequest, now: Instant,
        verify: (Credentials, @escaping (Verdict<Session>) -> Void) -> Void,
        then: @escaping (Result<(user: Identifier, session: Session), HTTPRejection>) -> Void
    ) {
        guard let basic = request.basicCredentials, basic.user.utf8.count <= Self.userBytesMax
        else {
            return then(
                .failure(
                    unauthenticated(
                        "Send a user name and a password with HTTP Basic authentication.")
                ))
        }
        let user = Identifier(basic.user)
        let credentials = Credentials(user: user, password: Identifier(basic.password))
        let counted: [LoginThrottle.Counter]?
        do { counted = try begin(credentials, from: request.peer, now: now) } catch {
            audit.loginRefused(of: user, in: request, cause: error.message)
            return then(.failure(error))
        }
        verify(credentials) { [self] verdict in
            end(credentials, from: request.peer, counted: counted, verdict)
            switch verdict {
            case .accepted(let session): then(.success((user, session)))
            case .rejected:
                let rejection = unauthenticated("The user name or the password is wrong.")
                if counted != nil {
                    audit.loginFailed(of: user, in: request, cause: rejection.message)
                }
                then(.failure(rejection))
            case .unavailable(let cause, _):
                audit.loginRefused(of: user, in: request, cause: cause)
                then(.failure(HTTPRejection(.unavailable, cause)))
            }
        }
    }

    /// Returns the counters of the attempt, or nil if a concurrent request has already counted these credentials.
    private func begin(_ credentials: Credentials, from address: String, now: Instant)
        throws(HTTPRejection) -> [LoginThrottle.Counter]?
    {
        try state.withLock { state throws(HTTPRejection) in
            let counters = state.throttle.counters(
                for: LoginThrottle.Attempt(user: credentials.user, address: address))
            if let delay = state.throttle.begin(counters, now: now) {
                throw .tooManyFailedLogins(retryAfter: delay)
            }
            if state.inProgress.insert(credentials).inserted { return counters }
            state.throttle.withdraw(counters)
            return nil
        }
    }

    private func end<Session>(
        _ credentials: Credentials, from address: String, counted: [LoginThrottle.Counter]?,
        _ verdict: Verdict<Session>
    ) {
        let (isAccepted, isFailure) =
            switch verdict {
            case .accepted: (true, false)
            case .rejected: (false, true)
            case .unavailable(_, let countsAsFailure): (false, countsAsFailure)
            }
        state.withLock { state in
            if isAccepted { state.throttle.rememberAddress(address, of: credentials.user) }
            guard let counted else { return }
            state.inProgress.remove(credentials)
            if !isFailure { state.throttle.withdraw(counted) }
        }
    }

    private func unauthenticated(_ explanation: String) -> HTTPRejection {
        HTTPRejection(.unauthenticated(realm: realm), "Unauthorized. " + explanation)
    }
}
