internal import Bytes
public import Model

/// The node to which a one-off request, such as an admin request, is sent.
public enum RequestDestination: Hashable, Sendable {
    /// Any available server in the cluster.
    case any
    /// The active controller. When the client is bootstrapped from brokers, this is the broker that the metadata names
    /// as the controller.
    case controller
    case node(BrokerID)
}

/// The table of pending one-off requests, such as those of `Admin`. Each call completes exactly once.
///
/// If a call's connection fails or its destination is not known yet, the table retries the call with backoff until its
/// deadline. It does not resend a request that is not `isSafeToResend`. The caller interprets the error codes in the
/// response.
struct PendingCallTable: Sendable {
    private struct Call: Sendable {
        let id: CallID
        let request: OutgoingRequest
        let destination: RequestDestination
        let deadline: Instant
        let limit: Duration
        var failures = 0
        var lastFailure: String?
        /// True if an attempt was sent and received no response.
        var hasUnknownOutcome = false
        /// The earliest time of the next attempt, or nil while the request is in flight.
        var notBefore: Instant?
        /// The peer to which the last attempt was sent.
        var peer: Peer?
    }

    private var calls: [Call] = []
    private let backoff: ExponentialBackoff
    /// The server that receives all requests if `ClientConfiguration.isDirect` is set, and nil otherwise.
    private let directServer: ServerAddress?

    /// The maximum number of queued and in-flight one-off requests, such as admin requests. Further requests fail.
    static let callsMax = 10_000

    init(_ configuration: ClientConfiguration) {
        backoff = ExponentialBackoff(
            initial: configuration.retryBackoff, maximum: configuration.retryBackoffMax)
        directServer = configuration.isDirect ? configuration.bootstrapServers.first : nil
    }

    mutating func add(
        _ id: CallID, _ request: OutgoingRequest, to destination: RequestDestination,
        within limit: Duration,
        now: Instant, effects: inout [ClientEffect]
    ) {
        guard calls.count < Self.callsMax else {
            effects.append(.failed(id, .limitExceeded(limit: Self.callsMax, of: "calls")))
            return
        }
        calls.append(
            Call(
                id: id, request: request, destination: destination, deadline: now + limit,
                limit: limit, notBefore: now))
    }

    /// Fails the pending one-off requests that have timed out, and sends those that are ready.
    mutating func advance(
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant,
        effects: inout [ClientEffect]
    ) {
        failOverdue(network: network, metadata: metadata, now: now, effects: &effects)
        if let rejection = metadata.rejection, !rejection.isRetriable {
            failWaiting(for: rejection, effects: &effects)
        }
        for index in calls.indices {
            guard let notBefore = calls[index].notBefore, now >= notBefore else { continue }
            guard
                let peer = peer(
                    for: calls[index].destination, network: &network, metadata: &metadata, now: now)
            else { continue }
            calls[index].notBefore = nil
            calls[index].peer = peer
            network.submit(
                calls[index].request, for: .call(calls[index].id), to: peer,
                deadline: calls[index].deadline, now: now)
        }
    }

    private mutating func failOverdue(
        network: NetworkClient, metadata: MetadataCache, now: Instant, effects: inout [ClientEffect]
    ) {
        guard calls.indices.contains(where: { now >= calls[$0].deadline }) else { return }
        for call in calls where now >= call.deadline {
            effects.append(
                .failed(call.id, timeout(of: call, network: network, metadata: metadata)))
        }
        calls.removeAll { now >= $0.deadline }
    }

    /// Fails the queued calls that need metadata to find their destination, after the metadata request failed with a
    /// non-retriable error. This happens, for example, when the bootstrap servers are of the wrong endpoint type.
    private mutating func failWaiting(for rejection: ClientError, effects: inout [ClientEffect]) {
        let stuck = calls.filter { $0.notBefore != nil && $0.destination != .any }
        calls.removeAll { $0.notBefore != nil && $0.destination != .any }
        for call in stuck { effects.append(.failed(call.id, rejection)) }
    }

    private func peer(
        for destination: RequestDestination, network: inout NetworkClient,
        metadata: inout MetadataCache,
        now: Instant
    ) -> Peer? {
        if directServer != nil { return .bootstrap(0) }
        switch destination {
        case .any: return network.leastLoadedPeer(now: now)
        case .node(let id):
            guard metadata.nodes.contains(where: { $0.id == id }) else {
                metadata.requestUpdateWithBackoff()
                return nil
            }
            return .node(id)
        case .controller:
            // Below metadata.version 3.7, controllers do not register, so the metadata lists none. Send to any
            // controller; it returns an error if it is not the active one.
            let hasNoRegisteredControllers = metadata.isKnown && metadata.nodes.isEmpty
            if hasNoRegisteredControllers, network.configuration.endpointType == .controllers {
                return network.leastLoadedPeer(now: now)
            }
            let id = metadata.controllerID
            guard id != .none, metadata.nodes.contains(where: { $0.id == id }) else {
                metadata.requestUpdateWithBackoff()
                return nil
            }
            return .node(id)
        }
    }

    private func timeout(
        of call: Call, network: NetworkClient, metadata: MetadataCache
    ) -> ClientError {
        guard metadata.isKnown else {
            let servers = network.configuration.bootstrapServers.map(\.description)
            if network.isUnresponsive || directServer != nil {
                return .unresponsive(servers: servers, limit: call.limit)
            }
            return .unreachable(
                servers: servers, limit: call.limit, cause: network.lastFailure)
        }
        return .timedOut(
            operation: "\(call.request.apiKey)", limit: call.limit,
            cause: call.lastFailure ?? metadata.rejection?.description ?? network.lastFailure)
    }

    mutating func handleResponse(
        _ id: CallID, version: Int16, body: SharedBytes, effects: inout [ClientEffect]
    ) {
        guard let index = calls.firstIndex(where: { $0.id == id }) else { return }
        let call = calls.remove(at: index)
        var node = BrokerID.none
        if case .node(let id) = call.peer { node = id }
        effects.append(
            .responded(
                id,
                CallResponse(
                    version: version, body: body, node: node, isRetry: call.hasUnknownOutcome)))
    }

    mutating func failed(
        _ id: CallID, _ error: ClientError, wasSent: Bool, now: Instant, random: inout PRNG,
        effects: inout [ClientEffect]
    ) {
        guard let index = calls.firstIndex(where: { $0.id == id }) else { return }
        if let directServer, now >= calls[index].deadline {
            let limit = calls.remove(at: index).limit
            let timeout = ClientError.unresponsive(
                servers: [directServer.description], limit: limit)
            return effects.append(.failed(id, timeout))
        }
        let mayResend = !wasSent || calls[index].request.isSafeToResend
        guard error.isRetriable, mayResend, directServer == nil else {
            calls.remove(at: index)
            effects.append(.failed(id, error))
            return
        }
        if wasSent { calls[index].hasUnknownOutcome = true }
        calls[index].failures += 1
        calls[index].lastFailure = error.description
        effects.append(
            .report(
                .retrying(
                    operation: "\(calls[index].request.apiKey)", nil,
                    attempts: calls[index].failures, cause: error.description)))
        calls[index].notBefore =
            now + backoff.delay(after: calls[index].failures, using: &random)
    }

    /// Fails all pending one-off requests with `closed`.
    mutating func close(effects: inout [ClientEffect]) {
        for call in calls { effects.append(.failed(call.id, .closed)) }
        calls.removeAll()
    }

    /// Returns the next time at which `advance` must run. A request whose destination is unavailable waits for a
    /// network event or for the end of a reconnect backoff.
    func nextDeadline(network: NetworkClient, now: Instant) -> Instant {
        var next = Instant.distantFuture
        lazy var nextAttempt = network.nextAttempt
        for index in calls.indices {
            next = min(next, calls[index].deadline)
            guard let notBefore = calls[index].notBefore else { continue }
            let wake = notBefore > now ? notBefore : nextAttempt
            if wake > now { next = min(next, wake) }
        }
        return next
    }
}
