internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The state machine for discovering a group's coordinator. It sends FindCoordinator while the coordinator is unknown,
/// and also while a coordinator response is overdue, because the coordinator may be hung and may have been replaced.
struct CoordinatorSearch: Sendable {
    enum Place: Hashable, Sendable {
        case unknown(notBefore: Instant)
        case asking(since: Instant)
        case known(BrokerID)
    }

    let groupID: Identifier
    private let retry: Backoff
    private let patience: Duration
    private(set) var place: Place = .unknown(notBefore: .zero)
    private var failures = 0
    /// The server that received the last FindCoordinator request.
    private var adviser: ServerAddress?
    /// The server whose last FindCoordinator result proved useless. It is avoided, because it may be partitioned from
    /// the cluster.
    private var doubted: ServerAddress?
    /// The earliest time at which an overdue response may trigger another FindCoordinator request.
    private var nextSuspicion = Instant.zero

    init(_ groupID: Identifier, client: ClientConfiguration) {
        self.groupID = groupID
        retry = Backoff(first: client.retryBackoff, most: client.retryBackoffMax)
        patience = client.patience
    }

    /// Returns a FindCoordinator request and its destination if one is due.
    ///
    /// - Parameter overdue: The time at which a response from the known coordinator becomes overdue. Pass
    ///   `distantFuture` if no response is pending or FindCoordinator is already in flight.
    mutating func question(
        overdue: Instant, network: inout Network, now: Instant
    ) -> (request: OutgoingRequest, peer: Peer)? {
        switch place {
        case .unknown(let notBefore):
            guard now >= notBefore else { return nil }
        case .asking(let since):
            // The server that received the request may be hung too, so resend after `patience`.
            guard now >= since + patience else { return nil }
        case .known:
            guard now >= max(overdue, nextSuspicion) else { return nil }
        }
        nextSuspicion = now + patience
        guard let peer = network.anyPeer(now: now, besides: doubted) else {
            if case .asking = place { place = .unknown(notBefore: now) }
            return nil
        }
        if case .known = place {} else { place = .asking(since: now) }
        adviser = network.address(of: peer)
        var request = FindCoordinatorRequest()
        request.coordinatorKeys = [groupID]
        return (OutgoingRequest(request, versions: 4...6), peer)
    }

    /// Returns the next time at which `question` may return a request if no event arrives first.
    func deadline(overdue: Instant, network: Network, now: Instant) -> Instant {
        switch place {
        case .unknown(let notBefore):
            if notBefore > now { return notBefore }
            return network.nextAttempt > now ? network.nextAttempt : .distantFuture
        case .asking(let since): return since + patience
        case .known: return max(overdue, nextSuspicion)
        }
    }

    /// Applies a FindCoordinator response. Returns the response's error if it is not retriable.
    mutating func answered(
        version: Int16, body: SharedBytes, network: inout Network, now: Instant,
        random: inout PRNG
    ) -> ClientError? {
        let answer: FindCoordinatorResponse
        do {
            var reader = ByteReader(body)
            answer = try FindCoordinatorResponse(from: &reader, version: version)
        } catch {
            lost(now: now, random: &random)
            return nil
        }
        guard let found = answer.coordinators.first else {
            lost(now: now, random: &random)
            return nil
        }
        guard found.errorCode == .none, let port = UInt16(exactly: found.port), port > 0 else {
            // Keep a known but unresponsive coordinator, because it may recover.
            if case .known = place {} else { lost(now: now, random: &random) }
            guard found.errorCode != .none, found.errorCode.advice == .fail else { return nil }
            return .refused(found.errorCode, message: found.errorMessage)
        }
        let isSame = place == .known(BrokerID(found.nodeID))
        place = .known(BrokerID(found.nodeID))
        network.coordinatorID = BrokerID(found.nodeID)
        network.setCoordinator(
            ServerAddress(host: found.host, port: port), isSame: isSame, now: now)
        return nil
    }

    /// Handles a FindCoordinator request that got no response.
    mutating func failed(now: Instant, random: inout PRNG) {
        if case .asking = place { lost(now: now, random: &random) }
    }

    /// Marks the coordinator as unknown and schedules rediscovery after a backoff.
    mutating func lost(now: Instant, random: inout PRNG) {
        if case .unknown(let notBefore) = place, notBefore > now { return }
        failures += 1
        doubted = adviser
        place = .unknown(notBefore: now + retry.pause(after: failures, using: &random))
    }

    /// Resets the backoff after any response from the coordinator.
    mutating func served() { failures = 0 }
}
