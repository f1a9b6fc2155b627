internal import Bytes
internal import Coordination
internal import Model

/// A member of a classic group.
struct ClassicMember: Equatable, Sendable {
    /// The member's request that is waiting for a response.
    enum Wait: Equatable, Sendable {
        case nothing
        case join(Ticket)
        case sync(Ticket)
    }

    let id: Identifier
    let instanceID: Identifier?
    let client: GroupClient
    /// The member's position in join order. Members are listed and receive responses in this order.
    let number: UInt64
    var session: Duration
    var rebalance: Duration
    /// The supported protocols, most preferred first.
    var protocols: [ClassicProtocol]
    var assignment = SharedBytes.empty
    var wait = Wait.nothing
    /// True until the member receives its first successful JoinGroup response. It cannot send heartbeats before.
    var isNew = false
    /// True for a restarted static member whose new member ID is not in the log yet.
    var isSuccessor = false
    /// The time at which the session expires unless it is renewed.
    var deadline: Instant
    /// The due time of the shard timer that will check `deadline`.
    var queuedAt = Instant.distantFuture

    var isAwaitingJoin: Bool { if case .join = wait { true } else { false } }

    func metadata(for name: Identifier) -> SharedBytes {
        protocols.first { $0.name == name }?.metadata ?? .empty
    }

    /// Returns the member's most preferred protocol among `candidates`.
    func vote(among candidates: Set<Identifier>) -> Identifier? {
        protocols.first { candidates.contains($0.name) }?.name
    }

    /// Renews the session. Returns the due time for a new timer if the existing timer would fire too late. An existing
    /// timer that fires too early reschedules itself.
    mutating func heard(at now: Instant, lasting length: Duration) -> Instant? {
        deadline = now + length
        guard deadline < queuedAt else { return nil }
        queuedAt = deadline
        return deadline
    }
}
