public import Bytes
public import Model
public import SASL

/// The server's authentication state machine for one connection on a SASL listener, like Kafka's
/// `SaslServerAuthenticator` (KIP-43, 152, 368).
///
///     initial ──ApiVersions──► awaitingHandshake ──handshake──► authenticating ──tokens──► authenticated
///        └──────────────────handshake────────────────────────────────►▲                          │
///                                                                     └────────handshake─────────┘
///
/// Any authentication failure closes the connection. During re-authentication the connection keeps its previous
/// identity, and the client must use the same principal and mechanism.
public struct SASLServerAuthenticator: Sendable {
    private enum Phase: Sendable {
        case initial
        /// The client has received the ApiVersions response.
        case awaitingHandshake
        case authenticating(Attempt)
        case authenticated
        /// The client has started a re-authentication with another mechanism. Its next frame closes the connection.
        case mechanismChanged(cause: String)
    }

    private struct Attempt: Sendable {
        let mechanism: SASLMechanism
        var exchange: SASLServerExchange
        /// Whether tokens arrive in SaslAuthenticate requests rather than as raw frames.
        let isFramed: Bool
    }

    /// The kinds of request that matter to authentication: ApiVersions, SaslHandshake, SaslAuthenticate and all others.
    public enum RequestKind: Sendable {
        case versions, handshake, token, other
    }

    /// The decision on whether to serve a request.
    public enum RequestDecision: Hashable, Sendable {
        case allowed
        /// The request is not allowed in this state, and the connection must be closed. The associated value is the
        /// message to log.
        case illegalState(String)
        /// The session has expired.
        case expired
    }

    /// The minimum interval between the starts of two re-authentications.
    static let reauthenticationIntervalMin = Duration.seconds(1)

    /// The listener's settings. A change applies from the next handshake, and does not end the current session.
    public var config: SASLListenerConfig
    private var phase = Phase.initial
    private var sessionEnd: Instant?
    private var lastReauthentication: Instant?
    /// The mechanism of the last successful authentication.
    private var mechanism: SASLMechanism?
    /// The client's identity, or nil until it has authenticated.
    public private(set) var identity: AuthenticatedIdentity?

    public init(_ config: SASLListenerConfig) { self.config = config }

    /// The names of the enabled mechanisms, as advertised to clients.
    public var mechanismNames: [String] { config.mechanisms.map(\.name) }

    /// Whether the server is waiting for a SASL token.
    public var awaitsToken: Bool {
        if case .authenticating = phase { true } else { false }
    }

    /// The mechanism of the attempt in progress, or nil if the server is not waiting for a token.
    public var pendingMechanism: SASLMechanism? {
        if case .authenticating(let attempt) = phase { attempt.mechanism } else { nil }
    }

    /// Whether the next frame is a raw SASL token without a request header, as sent after SaslHandshake v0.
    public var awaitsRawToken: Bool {
        if case .authenticating(let attempt) = phase { !attempt.isFramed } else { false }
    }

    /// Whether a re-authentication is in progress.
    public var isReauthenticating: Bool {
        switch phase {
        case .authenticating, .mechanismChanged: identity != nil
        case .initial, .awaitingHandshake, .authenticated: false
        }
    }

    /// The mechanism of the attempt in progress, or of the last successful one.
    public var mechanismName: String {
        if case .authenticating(let attempt) = phase { return attempt.mechanism.name }
        return mechanism?.name ?? "none"
    }

    /// Returns whether a request of this kind may be served now.
    public func decision(on kind: RequestKind, at now: Instant) -> RequestDecision {
        switch (phase, kind) {
        case (.authenticated, .handshake) where canReauthenticate(at: now): return .allowed
        case (.authenticated, _):
            guard let sessionEnd, now > sessionEnd else { return .allowed }
            return .expired
        case (.initial, .versions), (.initial, .handshake), (.awaitingHandshake, .handshake),
            (.authenticating, .token), (.authenticating, .handshake):
            return .allowed
        case (.initial, _), (.awaitingHandshake, _):
            return .illegalState(
                "the client skipped the SASL handshake. Check its security.protocol")
        case (.authenticating, _):
            return .illegalState("the client sent a request during SASL authentication")
        case (.mechanismChanged(let cause), _): return .illegalState(cause)
        }
    }

    /// Records that the client has been sent the ApiVersions response.
    public mutating func recordApiVersionsSent() {
        if case .initial = phase { phase = .awaitingHandshake }
    }

    private func canReauthenticate(at now: Instant) -> Bool {
        guard sessionEnd != nil else { return false }
        return lastReauthentication.map { now - $0 >= Self.reauthenticationIntervalMin } ?? true
    }

    /// Handles a SaslHandshake for the mechanism `name`. An error closes the connection unless it is already
    /// authenticated.
    ///
    /// - Parameters:
    ///   - isFramed: Whether tokens will arrive in SaslAuthenticate requests.
    ///   - nonce: The server nonce for `SASLServerExchange`.
    public mutating func handshake(
        _ name: String, isFramed: Bool, nonce: String, at now: Instant
    ) -> ErrorCode {
        switch phase {
        case .initial, .awaitingHandshake: break
        case .authenticated where canReauthenticate(at: now): lastReauthentication = now
        case .authenticated, .authenticating, .mechanismChanged: return .illegalSaslState
        }
        guard let wanted = SASLMechanism(name: name), config.mechanisms.contains(wanted) else {
            return .unsupportedSaslMechanism
        }
        if let mechanism, mechanism != wanted {
            phase = .mechanismChanged(
                cause: "the client has changed its mechanism from \(mechanism.name) to \(name)")
            return .none
        }
        phase = .authenticating(
            Attempt(
                mechanism: wanted,
                exchange: SASLServerExchange(
                    wanted, passwords: config.passwords, tokens: config.tokens, nonce: nonce),
                isFramed: isFramed))
        return .none
    }

    /// The result of handling a SASL token.
    public enum Outcome: Hashable, Sendable {
        case challenge(SharedBytes)
        /// The client is authenticated for `lifetime`. Zero means that the session never expires.
        case authenticated(serverMessage: SharedBytes, lifetime: Duration)
        /// Authentication failed, and the connection must be closed. `clientMessage` is for the client, and `cause` for
        /// the log.
        case rejected(clientMessage: String, cause: String)
    }

    /// Handles a SASL token from the client. Call this only while `awaitsToken` is true.
    public mutating func received(
        _ token: SharedBytes, _ context: SASLServerContext, at now: Instant
    ) -> Outcome {
        advance(wallTime: context.now, at: now) { exchange throws(ServerAuthenticationError) in
            try exchange.received(token, context)
        }
    }

    /// Handles the result of a token that was processed outside this state machine, as GSSAPI tokens are. Call this
    /// only while `awaitsToken` is true.
    public mutating func evaluated(
        _ result: Result<SASLServerExchange.Step, ServerAuthenticationError>, wallTime: Timestamp,
        at now: Instant
    ) -> Outcome {
        advance(wallTime: wallTime, at: now) { _ throws(ServerAuthenticationError) in
            try result.get()
        }
    }

    private mutating func advance(
        wallTime: Timestamp, at now: Instant,
        evaluate: (inout SASLServerExchange) throws(ServerAuthenticationError) ->
            SASLServerExchange.Step
    ) -> Outcome {
        guard case .authenticating(var attempt) = phase else {
            preconditionFailure("a SASL token requires a preceding handshake")
        }
        do throws(ServerAuthenticationError) {
            switch try evaluate(&attempt.exchange) {
            case .challenge(let serverMessage):
                phase = .authenticating(attempt)
                return .challenge(serverMessage)
            case .authenticated(let identity, let serverMessage):
                try checkUnchanged(identity)
                let lifetime = startSession(identity, by: attempt.mechanism, wallTime, at: now)
                return .authenticated(serverMessage: serverMessage, lifetime: lifetime)
            }
        } catch {
            let stage = identity == nil ? "authentication" : "re-authentication"
            let genericMessage =
                "Authentication failed during \(stage) due to invalid credentials with SASL mechanism "
                + attempt.mechanism.name
            return .rejected(
                clientMessage: error.clientMessage ?? genericMessage, cause: error.cause)
        }
    }

    private func checkUnchanged(_ other: AuthenticatedIdentity) throws(ServerAuthenticationError) {
        guard let identity, identity.principal != other.principal else { return }
        let principals = [identity, other].map {
            "\($0.principal.principalType).\($0.principal.principalName)"
        }
        let clientMessage =
            "Cannot change principals during re-authentication from \(principals[0]): \(principals[1])"
        throw ServerAuthenticationError(clientMessage: clientMessage, cause: clientMessage)
    }

    /// Starts an authenticated session and returns its lifetime, or zero if it never expires.
    private mutating func startSession(
        _ identity: AuthenticatedIdentity, by mechanism: SASLMechanism, _ wallTime: Timestamp,
        at now: Instant
    ) -> Duration {
        self.identity = identity
        self.mechanism = mechanism
        phase = .authenticated
        let rest = identity.expiry.map { max($0 - wallTime, .zero) }
        let lifetimes = [rest, config.sessionLifetimeMax[mechanism]].compactMap { $0 }
        guard let lifetime = lifetimes.min() else {
            sessionEnd = nil
            return .zero
        }
        sessionEnd = now + lifetime
        return lifetime
    }
}
