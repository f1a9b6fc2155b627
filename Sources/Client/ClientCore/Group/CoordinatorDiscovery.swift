internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// The state machine for discovering a coordinator. It sends FindCoordinator while the coordinator is unknown,
/// and also while a coordinator response is overdue, because the coordinator may be hung and may have been replaced.
struct CoordinatorDiscovery: Sendable {
    enum State: Hashable, Sendable {
        case unknown(notBefore: Instant)
        case requesting(since: Instant)
        case known(BrokerID)
    }

    /// The group ID, or the transactional ID if `type` is `transaction`.
    let groupID: Identifier
    private let type: CoordinatorType
    private let retry: ExponentialBackoff
    private let slowResponseThreshold: Duration
    private(set) var state: State = .unknown(notBefore: .zero)
    private var failures = 0
    /// The server that received the last FindCoordinator request.
    private var queriedServer: ServerAddress?
    /// The server whose last FindCoordinator response did not lead to a working coordinator. The next lookup avoids
    /// this server, because it may be partitioned from the cluster.
    private var avoidedServer: ServerAddress?
    /// The earliest time at which an overdue response may trigger another FindCoordinator request.
    private var nextOverdueCheck = Instant.zero

    init(_ groupID: Identifier, type: CoordinatorType = .group, client: ClientConfiguration) {
        self.type = type
        self.groupID = groupID
        retry = ExponentialBackoff(initial: client.retryBackoff, maximum: client.retryBackoffMax)
        slowResponseThreshold = client.slowResponseThreshold
    }

    /// Returns a FindCoordinator request and its destination if one is due.
    ///
    /// - Parameter overdue: The time at which a response from the known coordinator becomes overdue. Pass
    ///   `distantFuture` if no response is pending or FindCoordinator is already in flight.
    mutating func nextRequest(
        overdue: Instant, network: inout NetworkClient, now: Instant
    ) -> (request: OutgoingRequest, peer: Peer)? {
        switch state {
        case .unknown(let notBefore):
            guard now >= notBefore else { return nil }
        case .requesting(let since):
            // The server that received the request may be hung too, so resend after `slowResponseThreshold`.
            guard now >= since + slowResponseThreshold else { return nil }
        case .known:
            guard now >= max(overdue, nextOverdueCheck) else { return nil }
        }
        nextOverdueCheck = now + slowResponseThreshold
        guard let peer = network.leastLoadedPeer(now: now, besides: avoidedServer) else {
            if case .requesting = state { state = .unknown(notBefore: now) }
            return nil
        }
        if case .known = state {} else { state = .requesting(since: now) }
        queriedServer = network.address(of: peer)
        var request = FindCoordinatorRequest()
        request.keyType = type == .transaction ? 1 : 0
        request.coordinatorKeys = [groupID]
        return (OutgoingRequest(request, versions: 4...6), peer)
    }

    /// Returns the next time at which `nextRequest` may return a request if no event arrives first.
    func deadline(overdue: Instant, network: NetworkClient, now: Instant) -> Instant {
        switch state {
        case .unknown(let notBefore):
            if notBefore > now { return notBefore }
            return network.nextAttempt > now ? network.nextAttempt : .distantFuture
        case .requesting(let since): return since + slowResponseThreshold
        case .known: return max(overdue, nextOverdueCheck)
        }
    }

    /// Applies a FindCoordinator response. Returns the response's error if it is not retriable.
    mutating func handleResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient, now: Instant,
        random: inout PRNG
    ) -> ClientError? {
        let response: FindCoordinatorResponse
        do {
            var reader = ByteReader(body)
            response = try FindCoordinatorResponse(from: &reader, version: version)
        } catch {
            markUnknown(now: now, random: &random)
            return nil
        }
        guard let found = response.coordinators.first else {
            markUnknown(now: now, random: &random)
            return nil
        }
        guard found.errorCode == .none, let port = UInt16(exactly: found.port), port > 0 else {
            // Keep a known but unresponsive coordinator, because it may recover.
            if case .known = state {} else { markUnknown(now: now, random: &random) }
            guard found.errorCode != .none, found.errorCode.retryPolicy == .fail else { return nil }
            return .rejected(found.errorCode, message: found.errorMessage)
        }
        let isSame = state == .known(BrokerID(found.nodeID))
        state = .known(BrokerID(found.nodeID))
        guard type == .group else { return nil }
        network.coordinatorID = BrokerID(found.nodeID)
        network.setCoordinator(
            ServerAddress(host: found.host, port: port), isSame: isSame, now: now)
        return nil
    }

    /// Handles a FindCoordinator request that got no response.
    mutating func failed(now: Instant, random: inout PRNG) {
        if case .requesting = state { markUnknown(now: now, random: &random) }
    }

    /// Marks the coordinator as unknown and schedules rediscovery after a backoff.
    mutating func markUnknown(now: Instant, random: inout PRNG) {
        if case .unknown(let notBefore) = state, notBefore > now { return }
        failures += 1
        avoidedServer = queriedServer
        state = .unknown(notBefore: now + retry.delay(after: failures, using: &random))
    }

    /// Resets the backoff after any response from the coordinator.
    mutating func resetBackoff() { failures = 0 }
}
