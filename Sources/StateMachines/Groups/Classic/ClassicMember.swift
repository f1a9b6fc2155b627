internal import Bytes
internal import Model

/// A member of a classic group.
struct ClassicMember: Equatable, Sendable {
    /// The JoinGroup or SyncGroup request for which the member awaits a response.
    enum AwaitedResponse: Equatable, Sendable {
        case nothing
        case join(RequestTicket)
        case sync(RequestTicket)
    }

    let id: Identifier
    let instanceID: Identifier?
    let client: GroupClientInfo
    /// The member's position in join order. Members are listed and receive responses in this order.
    let joinOrder: UInt64
    var sessionTimeout: Duration
    var rebalanceTimeout: Duration
    /// The supported protocols, most preferred first.
    var protocols: [ClassicProtocol]
    var assignment = SharedBytes.empty
    var wait = AwaitedResponse.nothing
    /// True until the member receives its first successful JoinGroup response. The member cannot send heartbeats until
    /// then.
    var isNew = false
    /// True for a restarted static member whose new member ID is not in the log yet.
    var hasUnstoredMemberID = false
    /// The time at which the session expires unless it is renewed.
    var deadline: Instant
    /// The time at which the timer that checks this member's session expiry fires.
    var timerDueAt = Instant.distantFuture

    var isAwaitingJoin: Bool { if case .join = wait { true } else { false } }

    func metadata(for name: Identifier) -> SharedBytes {
        protocols.first { $0.name == name }?.metadata ?? .empty
    }

    /// Returns the member's most preferred protocol among `candidates`.
    func vote(among candidates: Set<Identifier>) -> Identifier? {
        protocols.first { candidates.contains($0.name) }?.name
    }

    /// Renews the member's session. Returns the time for which the caller must set a new session timer, or nil if the
    /// existing timer fires early enough. A timer that fires early reschedules itself.
    mutating func renewSession(at now: Instant, timeout length: Duration) -> Instant? {
        deadline = now + length
        guard deadline < timerDueAt else { return nil }
        timerDueAt = deadline
        return deadline
    }
}
