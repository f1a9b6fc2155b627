import Model

/// The request state of each peer, like Kafka's `RequestManager`. At most one request is in flight to each peer, and a
/// failure is followed by a backoff. The backoff for an unreachable peer grows exponentially until a message arrives
/// from it.
struct PeerRequestManager: Equatable, Sendable {
    struct InFlightRequest: Equatable, Sendable {
        let id: RaftRequestID
        let request: RaftRequest
        var sentAt: Instant
        let timeout: Duration
        var deadline: Instant
        /// True once the request has been written to an established connection.
        var isTransmitted = false
    }

    private enum State: Equatable, Sendable {
        case idle
        case awaitingResponse(InFlightRequest)
        case backingOff(until: Instant)
    }

    private struct PeerState: Equatable, Sendable {
        let peer: RaftPeer
        var state: State
        /// The number of failed requests since the last message from the peer.
        var failures = 0
        /// The number of transmitted requests that timed out since the last timely response. Each doubles the next
        /// timeout.
        var timeouts = 0
    }

    /// The limit for a doubled request timeout.
    static let timeoutMax = Duration.seconds(60)

    /// The maximum backoff, as a multiple of the initial backoff.
    static let backoffMultiplierMax = 8

    /// The request state of each peer, sorted by peer. The list is short, and an array keeps the iteration order
    /// deterministic.
    private var peers: [PeerState] = []
    private var nextID: UInt64 = 0

    func isReady(_ peer: RaftPeer, now: Instant) -> Bool {
        switch state(of: peer) {
        case .idle: true
        case .awaitingResponse: false
        case .backingOff(let until): until <= now
        }
    }

    func isBackingOff(_ peer: RaftPeer, now: Instant) -> Bool {
        guard case .backingOff(let until) = state(of: peer) else { return false }
        return until > now
    }

    func inFlight(to peer: RaftPeer) -> InFlightRequest? {
        guard case .awaitingResponse(let inFlight) = state(of: peer) else { return nil }
        return inFlight
    }

    mutating func requestSent(
        _ request: RaftRequest, to peer: RaftPeer, now: Instant, timeout: Duration
    )
        -> RaftRequestID
    {
        let id = RaftRequestID(rawValue: nextID)
        nextID += 1
        let timeouts = peers.first { $0.peer == peer }?.timeouts ?? 0
        let timeout = timeout.doubled(timeouts, upTo: max(timeout, Self.timeoutMax))
        let inFlight = InFlightRequest(
            id: id, request: request, sentAt: now, timeout: timeout, deadline: now + timeout)
        set(peer, .awaitingResponse(inFlight))
        return id
    }

    /// Restarts the timeout of the request in flight to `peer` from `instant`.
    mutating func requestProgressed(_ peer: RaftPeer, at instant: Instant) {
        guard var inFlight = inFlight(to: peer) else { return }
        inFlight.isTransmitted = true
        inFlight.deadline = max(inFlight.deadline, instant + inFlight.timeout)
        set(peer, .awaitingResponse(inFlight))
    }

    /// Extends the timeouts of all requests in flight by `duration`.
    mutating func postpone(by duration: Duration) {
        for index in peers.indices {
            guard case .awaitingResponse(var inFlight) = peers[index].state else { continue }
            inFlight.sentAt = inFlight.sentAt + duration
            inFlight.deadline = inFlight.deadline + duration
            peers[index].state = .awaitingResponse(inFlight)
        }
    }

    /// Resets the request timeout for `peer` to its initial value after a timely response.
    mutating func respondedInTime(_ peer: RaftPeer) {
        for index in peers.indices where peers[index].peer == peer { peers[index].timeouts = 0 }
    }

    /// Completes the in-flight request with this id and returns it. Returns nil if it is no longer in flight.
    mutating func completeRequest(_ id: RaftRequestID) -> (
        peer: RaftPeer, inFlight: InFlightRequest
    )? {
        for index in peers.indices {
            guard case .awaitingResponse(let inFlight) = peers[index].state, inFlight.id == id
            else {
                continue
            }
            peers[index].state = .idle
            return (peers[index].peer, inFlight)
        }
        return nil
    }

    mutating func backOff(_ peer: RaftPeer, until: Instant) {
        set(peer, .backingOff(until: until))
    }

    /// Records a failed request. The backoff starts at `backoff` and doubles with each consecutive failure.
    mutating func requestFailed(_ peer: RaftPeer, now: Instant, backoff: Duration) {
        let failures = peers.first { $0.peer == peer }?.failures ?? 0
        backOff(
            peer, until: now + backoff.doubled(failures, upTo: backoff * Self.backoffMultiplierMax))
        for index in peers.indices where peers[index].peer == peer {
            peers[index].failures = failures + 1
        }
    }

    /// Resets the failure backoff of a peer from which a message has arrived.
    mutating func messageReceived(_ peer: RaftPeer) {
        for index in peers.indices where peers[index].peer == peer && peers[index].failures > 0 {
            peers[index].failures = 0
            if case .backingOff = peers[index].state { peers[index].state = .idle }
        }
    }

    /// Removes and returns the requests that have timed out, sorted by peer. Those peers then have no request in
    /// flight.
    mutating func removeTimedOutRequests(now: Instant) -> [(
        peer: RaftPeer, inFlight: InFlightRequest
    )] {
        var overdue: [(peer: RaftPeer, inFlight: InFlightRequest)] = []
        for index in peers.indices {
            guard case .awaitingResponse(let inFlight) = peers[index].state,
                inFlight.deadline <= now
            else {
                continue
            }
            overdue.append((peers[index].peer, inFlight))
            if inFlight.isTransmitted { peers[index].timeouts += 1 }
            peers[index].state = .idle
        }
        return overdue
    }

    /// Returns the earliest time at which a request times out or a backoff ends.
    func nextDeadline(after now: Instant) -> Instant {
        var first = Instant.distantFuture
        for link in peers {
            switch link.state {
            case .idle: break
            case .awaitingResponse(let inFlight): first = min(first, inFlight.deadline)
            case .backingOff(let until): if until > now { first = min(first, until) }
            }
        }
        return first
    }

    private func state(of peer: RaftPeer) -> State {
        peers.first { $0.peer == peer }?.state ?? .idle
    }

    private mutating func set(_ peer: RaftPeer, _ state: State) {
        let at = peers.firstIndex { $0.peer >= peer } ?? peers.endIndex
        if at < peers.endIndex, peers[at].peer == peer {
            peers[at].state = state
        } else {
            peers.insert(PeerState(peer: peer, state: state), at: at)
        }
    }
}
