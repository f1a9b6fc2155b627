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
public struct ServerLogin: Sendable {
    private enum Phase: Sendable {
        case greeting
        /// The client has received the ApiVersions response.
        case greeted
        case proving(Attempt)
        case proved
    }

    private struct Attempt: Sendable {
        let mechanism: SASLMechanism
        var exchange: ServerExchange
        /// Whether tokens arrive in SaslAuthenticate requests rather than as raw frames.
        let isFramed: Bool
        /// The error message if the attempt must fail regardless of the client's tokens.
        let doom: String?
    }

    /// The kinds of request that matter to authentication: ApiVersions, SaslHandshake, SaslAuthenticate and all others.
    public enum Question: Sendable {
        case versions, handshake, token, other
    }

    /// The decision on whether to serve a request.
    public enum Verdict: Hashable, Sendable {
        case served
        /// The request is not allowed in this state, and the connection must be closed. The payload is for the log.
        case outOfTurn(String)
        /// The session has expired.
        case expired
    }

    /// The minimum interval between the starts of two re-authentications.
    static let renewalPause = Duration.seconds(1)

    private let terms: LoginTerms
    private var phase = Phase.greeting
    private var sessionEnd: Instant?
    private var lastRenewal: Instant?
    /// The mechanism of the last successful authentication.
    private var mechanism: SASLMechanism?
    /// The client's identity, or nil until it has authenticated.
    public private(set) var identity: ProvenIdentity?

    public init(_ terms: LoginTerms) { self.terms = terms }

    /// The names of the enabled mechanisms, as advertised to clients.
    public var mechanismNames: [String] { terms.mechanisms.map(\.name) }

    /// Whether the server is waiting for a SASL token.
    public var awaitsToken: Bool {
        if case .proving = phase { true } else { false }
    }

    /// Whether the next frame is a raw SASL token without a request header, as sent after SaslHandshake v0.
    public var awaitsBareToken: Bool {
        if case .proving(let attempt) = phase { !attempt.isFramed } else { false }
    }

    /// Whether a re-authentication is in progress.
    public var isRenewing: Bool {
        if case .proving = phase { identity != nil } else { false }
    }

    /// The mechanism of the attempt in progress, or of the last successful one.
    public var mechanismName: String {
        if case .proving(let attempt) = phase { return attempt.mechanism.name }
        return mechanism?.name ?? "none"
    }

    /// Returns whether a request of this kind may be served now.
    public func verdict(on question: Question, at now: Instant) -> Verdict {
        switch (phase, question) {
        case (.proved, .handshake) where mayRenew(at: now): return .served
        case (.proved, _):
            guard let sessionEnd, now > sessionEnd else { return .served }
            return .expired
        case (.greeting, .versions), (.greeting, .handshake), (.greeted, .handshake),
            (.proving, .token), (.proving, .handshake):
            return .served
        case (.greeting, _), (.greeted, _):
            return .outOfTurn("the client skipped the SASL handshake. Check its security.protocol")
        case (.proving, _): return .outOfTurn("the client sent a request during SASL authentication")
        }
    }

    /// Records that the client has been sent the ApiVersions response.
    public mutating func versionsTold() {
        if case .greeting = phase { phase = .greeted }
    }

    private func mayRenew(at now: Instant) -> Bool {
        guard sessionEnd != nil else { return false }
        return lastRenewal.map { now - $0 >= Self.renewalPause } ?? true
    }

    /// Handles a SaslHandshake for the mechanism `name`. An error closes the connection unless it is already
    /// authenticated.
    ///
    /// - Parameters:
    ///   - isFramed: Whether tokens will arrive in SaslAuthenticate requests.
    ///   - nonce: The server nonce for `ServerExchange`.
    public mutating func handshake(
        _ name: String, isFramed: Bool, nonce: String, at now: Instant
    ) -> ErrorCode {
        switch phase {
        case .greeting, .greeted: break
        case .proved where mayRenew(at: now): lastRenewal = now
        case .proved, .proving: return .illegalSaslState
        }
        guard let wanted = SASLMechanism(name: name), terms.mechanisms.contains(wanted) else {
            return .unsupportedSaslMechanism
        }
        var doom: String?
        if let mechanism, mechanism != wanted {
            doom =
                "SASL mechanism '\(name)' requested by client is not supported for "
                + "re-authentication of mechanism '\(mechanism.name)'"
        }
        phase = .proving(
            Attempt(
                mechanism: wanted,
                exchange: ServerExchange(
                    wanted, passwords: terms.passwords, tokens: terms.tokens, nonce: nonce),
                isFramed: isFramed, doom: doom))
        return .none
    }

    /// The result of handling a SASL token.
    public enum Outcome: Hashable, Sendable {
        case challenge(SharedBytes)
        /// The client is authenticated for `lifetime`. Zero means that the session never expires.
        case proved(answer: SharedBytes, lifetime: Duration)
        /// Authentication failed, and the connection must be closed. `told` is for the client, and `cause` for the log.
        case refused(told: String, cause: String)
    }

    /// Handles a SASL token from the client. Call this only while `awaitsToken` is true.
    public mutating func received(
        _ token: SharedBytes, _ knowledge: LoginKnowledge, at now: Instant
    ) -> Outcome {
        guard case .proving(var attempt) = phase else {
            preconditionFailure("a SASL token requires a preceding handshake")
        }
        do throws(LoginRefusal) {
            if let doom = attempt.doom { throw LoginRefusal(told: doom, cause: doom) }
            let step = try attempt.exchange.received(token, knowledge)
            switch step {
            case .challenge(let answer):
                phase = .proving(attempt)
                return .challenge(answer)
            case .proved(let identity, let answer):
                try checkUnchanged(identity)
                let lifetime = begin(identity, by: attempt.mechanism, knowledge.now, at: now)
                return .proved(answer: answer, lifetime: lifetime)
            }
        } catch {
            let act = identity == nil ? "authentication" : "re-authentication"
            let words =
                "Authentication failed during \(act) due to invalid credentials with SASL mechanism "
                + attempt.mechanism.name
            return .refused(told: error.told ?? words, cause: error.cause)
        }
    }

    private func checkUnchanged(_ other: ProvenIdentity) throws(LoginRefusal) {
        guard let identity, identity.principal != other.principal else { return }
        let words = [identity, other].map {
            "\($0.principal.principalType).\($0.principal.principalName)"
        }
        let told =
            "Cannot change principals during re-authentication from \(words[0]): \(words[1])"
        throw LoginRefusal(told: told, cause: told)
    }

    /// Starts an authenticated session and returns its lifetime, or zero if it never expires.
    private mutating func begin(
        _ identity: ProvenIdentity, by mechanism: SASLMechanism, _ wallTime: Timestamp,
        at now: Instant
    ) -> Duration {
        self.identity = identity
        self.mechanism = mechanism
        phase = .proved
        let rest = identity.expiry.map { max($0 - wallTime, .zero) }
        let lifetimes = [rest, terms.sessionMax[mechanism]].compactMap { $0 }
        guard let lifetime = lifetimes.min() else {
            sessionEnd = nil
            return .zero
        }
        sessionEnd = now + lifetime
        return lifetime
    }
}
