public import Bytes
public import Model
public import SASL

/// What one connection has proved, on a listener where clients log in (KIP-43, 152, 368).
///
///     greeting ──versions──► greeted ──handshake──► proving ──tokens──► proved ──┐
///         └───────────handshake──────────────────────►▲                          │
///                                                     └────────handshake─────────┘
///
/// Any refusal ends the connection. Who logs in anew keeps what he had proved until that is over, and must be the
/// same by the same mechanism.
public struct ServerLogin: Sendable {
    private enum Phase: Sendable {
        case greeting
        /// Knows what the server speaks.
        case greeted
        case proving(Attempt)
        case proved
    }

    private struct Attempt: Sendable {
        let mechanism: SASLMechanism
        var exchange: ServerExchange
        /// Tokens come in requests, not as they are.
        let isFramed: Bool
        /// Why it will fail, whatever comes.
        let doom: String?
    }

    /// Requests as far as a login tells them apart.
    public enum Question: Sendable {
        case versions, handshake, token, other
    }

    /// What becomes of a request.
    public enum Verdict: Hashable, Sendable {
        case served
        /// The connection is to be closed, and the log may say why.
        case outOfTurn(String)
        /// The session has run out.
        case expired
    }

    /// Least time between the beginnings of two renewals.
    static let renewalPause = Duration.seconds(1)

    private let terms: LoginTerms
    private var phase = Phase.greeting
    private var sessionEnd: Instant?
    private var lastRenewal: Instant?
    /// By which he has proved who he is.
    private var mechanism: SASLMechanism?
    /// Who it is; nil until that is proved.
    public private(set) var identity: ProvenIdentity?

    public init(_ terms: LoginTerms) { self.terms = terms }

    /// What clients are told that they may log in by.
    public var mechanismNames: [String] { terms.mechanisms.map(\.name) }

    /// Whether a token is to come.
    public var awaitsToken: Bool {
        if case .proving = phase { true } else { false }
    }

    /// Whether what comes next is a token as it is: so clients send them after a handshake of version 0.
    public var awaitsBareToken: Bool {
        if case .proving(let attempt) = phase { !attempt.isFramed } else { false }
    }

    /// Whether somebody who had proved who he is proves it again.
    public var isRenewing: Bool {
        if case .proving = phase { identity != nil } else { false }
    }

    /// The mechanism of the attempt under way, or of the last that succeeded.
    public var mechanismName: String {
        if case .proving(let attempt) = phase { return attempt.mechanism.name }
        return mechanism?.name ?? "none"
    }

    /// Whether a request may be served now.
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
            return .outOfTurn("the client does not log in: its security.protocol is not SASL's")
        case (.proving, _): return .outOfTurn("the client asks for more before it has logged in")
        }
    }

    /// The client has been told what the server speaks.
    public mutating func versionsTold() {
        if case .greeting = phase { phase = .greeted }
    }

    private func mayRenew(at now: Instant) -> Bool {
        guard sessionEnd != nil else { return false }
        return lastRenewal.map { now - $0 >= Self.renewalPause } ?? true
    }

    /// The client names the mechanism. Anything but `.none` ends the connection, except for who is logged in.
    ///
    /// - Parameters:
    ///   - isFramed: tokens will come in requests.
    ///   - nonce: as `ServerExchange` needs it.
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

    /// What a token has led to.
    public enum Outcome: Hashable, Sendable {
        case challenge(SharedBytes)
        /// The client is let in, for so long; zero for as long as the connection lives.
        case proved(answer: SharedBytes, lifetime: Duration)
        /// The connection is to be closed.
        case refused(told: String, cause: String)
    }

    /// The client sends a token; only while one is awaited.
    public mutating func received(
        _ token: SharedBytes, _ knowledge: LoginKnowledge, at now: Instant
    ) -> Outcome {
        guard case .proving(var attempt) = phase else {
            preconditionFailure("tokens come after a handshake")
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

    /// Answers with how long the session lasts.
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
