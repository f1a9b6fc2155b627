import Model

/// The request state of each peer, like Kafka's `RequestManager`. At most one request is in flight to each peer, and a
/// failure is followed by a backoff. The backoff for an unreachable peer grows exponentially until a message arrives
/// from it.
struct Links: Equatable, Sendable {
    struct InFlight: Equatable, Sendable {
        let id: Raft.RequestID
        let request: Raft.Request
        var sentAt: Instant
        let timeout: Duration
        var deadline: Instant
        /// True once the driver has reported that the request left on an established connection.
        var isTransmitted = false
    }

    private enum State: Equatable, Sendable {
        case idle
        case waiting(InFlight)
        case resting(until: Instant)
    }

    private struct Link: Equatable, Sendable {
        let peer: Raft.Peer
        var state: State
        /// The number of failed requests since the last message from the peer.
        var failures = 0
        /// Transmitted requests that timed out since the last timely response. Each doubles the next timeout.
        var timeouts = 0
    }

    /// The limit for a doubled request timeout.
    static let timeoutMax = Duration.seconds(60)

    /// The maximum backoff, as a multiple of the initial backoff.
    static let pauseGrowthMax = 8

    /// Sorted by peer. The list is short, and an array keeps the iteration order deterministic.
    private var links: [Link] = []
    private var nextID: UInt64 = 0

    func isReady(_ peer: Raft.Peer, now: Instant) -> Bool {
        switch state(of: peer) {
        case .idle: true
        case .waiting: false
        case .resting(let until): until <= now
        }
    }

    func isResting(_ peer: Raft.Peer, now: Instant) -> Bool {
        guard case .resting(let until) = state(of: peer) else { return false }
        return until > now
    }

    func inFlight(to peer: Raft.Peer) -> InFlight? {
        guard case .waiting(let inFlight) = state(of: peer) else { return nil }
        return inFlight
    }

    mutating func sent(_ request: Raft.Request, to peer: Raft.Peer, now: Instant, timeout: Duration)
        -> Raft.RequestID
    {
        let id = Raft.RequestID(rawValue: nextID)
        nextID += 1
        let timeouts = links.first { $0.peer == peer }?.timeouts ?? 0
        let timeout = timeout.doubled(timeouts, upTo: max(timeout, Self.timeoutMax))
        let inFlight = InFlight(
            id: id, request: request, sentAt: now, timeout: timeout, deadline: now + timeout)
        set(peer, .waiting(inFlight))
        return id
    }

    /// Restarts the timeout of the request in flight to `peer` from `instant`.
    mutating func progressed(_ peer: Raft.Peer, at instant: Instant) {
        guard var inFlight = inFlight(to: peer) else { return }
        inFlight.isTransmitted = true
        inFlight.deadline = max(inFlight.deadline, instant + inFlight.timeout)
        set(peer, .waiting(inFlight))
    }

    /// Excludes `duration` from the age of all requests in flight.
    mutating func postpone(by duration: Duration) {
        for index in links.indices {
            guard case .waiting(var inFlight) = links[index].state else { continue }
            inFlight.sentAt = inFlight.sentAt + duration
            inFlight.deadline = inFlight.deadline + duration
            links[index].state = .waiting(inFlight)
        }
    }

    /// Resets the request timeout for `peer`.
    mutating func respondedInTime(_ peer: Raft.Peer) {
        for index in links.indices where links[index].peer == peer { links[index].timeouts = 0 }
    }

    /// Completes the in-flight request with this id and returns it. Returns nil if it is no longer in flight.
    mutating func ended(_ id: Raft.RequestID) -> (peer: Raft.Peer, inFlight: InFlight)? {
        for index in links.indices {
            guard case .waiting(let inFlight) = links[index].state, inFlight.id == id else {
                continue
            }
            links[index].state = .idle
            return (links[index].peer, inFlight)
        }
        return nil
    }

    mutating func rest(_ peer: Raft.Peer, until: Instant) { set(peer, .resting(until: until)) }

    /// Records a failed request. The backoff starts at `pause` and doubles with each consecutive failure.
    mutating func failed(_ peer: Raft.Peer, now: Instant, pause: Duration) {
        let failures = links.first { $0.peer == peer }?.failures ?? 0
        rest(peer, until: now + pause.doubled(failures, upTo: pause * Self.pauseGrowthMax))
        for index in links.indices where links[index].peer == peer {
            links[index].failures = failures + 1
        }
    }

    /// Resets the failure backoff of a peer from which a message has arrived.
    mutating func heard(_ peer: Raft.Peer) {
        for index in links.indices where links[index].peer == peer && links[index].failures > 0 {
            links[index].failures = 0
            if case .resting = links[index].state { links[index].state = .idle }
        }
    }

    /// Removes and returns the requests that have timed out, in ascending order of peer. Their links become idle.
    mutating func takeOverdue(now: Instant) -> [(peer: Raft.Peer, inFlight: InFlight)] {
        var overdue: [(peer: Raft.Peer, inFlight: InFlight)] = []
        for index in links.indices {
            guard case .waiting(let inFlight) = links[index].state, inFlight.deadline <= now else {
                continue
            }
            overdue.append((links[index].peer, inFlight))
            if inFlight.isTransmitted { links[index].timeouts += 1 }
            links[index].state = .idle
        }
        return overdue
    }

    /// Returns the earliest time at which a request times out or a backoff ends.
    func nextDeadline(after now: Instant) -> Instant {
        var first = Instant.distantFuture
        for link in links {
            switch link.state {
            case .idle: break
            case .waiting(let inFlight): first = min(first, inFlight.deadline)
            case .resting(let until): if until > now { first = min(first, until) }
            }
        }
        return first
    }

    private func state(of peer: Raft.Peer) -> State {
        links.first { $0.peer == peer }?.state ?? .idle
    }

    private mutating func set(_ peer: Raft.Peer, _ state: State) {
        let at = links.firstIndex { $0.peer >= peer } ?? links.endIndex
        if at < links.endIndex, links[at].peer == peer {
            links[at].state = state
        } else {
            links.insert(Link(peer: peer, state: state), at: at)
        }
    }
}
