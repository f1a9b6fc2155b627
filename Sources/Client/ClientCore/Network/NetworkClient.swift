internal import Bytes
internal import Model
internal import Wire

/// The state machine for all of a client's connections. It queues requests, negotiates their versions and matches
/// responses to them. It corresponds to Kafka's `NetworkClient`.
///
/// `NetworkClient` owns no sockets. It appends the I/O to perform to `effects` and the request results to `events`, and
/// its owner drains both. Connections are stored in creation order, so that no behaviour depends on dictionary
/// iteration order.
struct NetworkClient: Sendable {
    let configuration: ClientConfiguration
    var connections: [NodeConnection] = [] { didSet { knownDeadline = nil } }
    /// The cached result of `nextDeadline`. Any change to a connection invalidates it.
    private var knownDeadline: Instant?
    var indexByPeer: [Peer: Int] = [:]
    private(set) var indexByConnection: [ConnectionID: Int] = [:]
    private var connectionCount: UInt64 = 0
    var random: PRNG
    private let reconnect: ExponentialBackoff

    /// The wall-clock time, needed for credentials that expire.
    var wallTime = Timestamp(0)

    /// The cluster ID in the latest metadata. A new connection must reach a node of this cluster.
    var clusterID: String?
    var coordinatorID: BrokerID?

    /// The number of received responses, and the sum of their round-trip times.
    private(set) var responses = (count: 0, time: Duration.zero)

    var effects: [ClientEffect] = []
    var events: [NetworkEvent] = []

    init(_ configuration: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        reconnect = ExponentialBackoff(
            initial: configuration.reconnectBackoff, maximum: configuration.reconnectBackoffMax)
        for (index, address) in configuration.bootstrapServers.enumerated() {
            add(NodeConnection(peer: .bootstrap(index), address: address))
        }
    }
}

// MARK: - Requests

extension NetworkClient {
    /// Queues `request` for `peer` and sends it once the connection is ready, connecting first if necessary. The result
    /// is reported in `events`. The request fails if it cannot be sent by `deadline`.
    mutating func submit(
        _ request: OutgoingRequest, for purpose: RequestPurpose, to peer: Peer, deadline: Instant,
        now: Instant
    ) {
        guard let index = indexByPeer[peer] else {
            let unknownNode = ClientError.disconnected(peer: "\(peer)", cause: "unknown node")
            events.append(.failed(purpose, unknownNode, wasSent: false))
            return
        }
        guard connections[index].load < configuration.requestsPerServerMax else {
            let full = ClientError.limitExceeded(
                limit: configuration.requestsPerServerMax, of: "requests to one server")
            events.append(.failed(purpose, full, wasSent: false))
            return
        }
        let waiting = NodeConnection.QueuedRequest(
            purpose: purpose, request: request, deadline: deadline)
        connections[index].waiting.append(waiting)
        advanceConnection(index, now: now)
    }

    /// Connects to `peer` if there is no connection, after the reconnect backoff if one is in effect.
    mutating func ensureConnection(to peer: Peer, now: Instant) {
        guard let index = indexByPeer[peer], connections[index].connection == nil else { return }
        connections[index].isWanted = true
        advanceConnection(index, now: now)
    }

    /// Advances the connection at `index`: connects, re-authenticates or sends the queued requests.
    private mutating func advanceConnection(_ index: Int, now: Instant) {
        switch connections[index].state {
        case .idle(let notBefore):
            if now >= notBefore, connections[index].wantsConnection { open(index, now: now) }
        case .connecting, .negotiating, .authenticating:
            break
        case .ready(let connection):
            if now >= connections[index].reauthenticationTime, !connections[index].waiting.isEmpty {
                authenticate(index, on: connection, now: now)
            } else {
                sendWaiting(index, on: connection, now: now)
            }
        }
    }

    private mutating func open(_ index: Int, now: Instant) {
        connectionCount += 1
        let id = ConnectionID(rawValue: connectionCount)
        connections[index].state = .connecting(id)
        connections[index].isWanted = false
        connections[index].slowAfter = now + configuration.slowResponseThreshold
        connections[index].hasFailedQueuedRequests = false
        indexByConnection[id] = index
        effects.append(.connect(id, connections[index].address))
    }

    private mutating func sendWaiting(_ index: Int, on connection: ConnectionID, now: Instant) {
        guard connections[index].throttledUntil == nil else { return }
        let waiting = connections[index].waiting
        connections[index].waiting.removeAll(keepingCapacity: true)
        for item in waiting { send(item, on: connection, nodeConnection: index, now: now) }
    }

    private mutating func send(
        _ item: NodeConnection.QueuedRequest, on connection: ConnectionID,
        nodeConnection index: Int,
        now: Instant
    ) {
        let key = item.request.apiKey
        guard let version = connections[index].versions.latestUsableVersion(for: item.request)
        else {
            let error = ClientError.unsupportedVersion(
                api: key.description, peer: connections[index].address.description)
            events.append(.failed(item.purpose, error, wasSent: false))
            return
        }
        do {
            let correlation = connections[index].takeCorrelationID()
            let frame = try item.request.frame(
                version: version, correlationID: correlation, clientID: configuration.clientID)
            effects.append(.send(connection, frame))
            guard item.request.expectsResponse else {
                events.append(.sent(item.purpose))
                return
            }
            connections[index].inFlight.append(
                NodeConnection.InFlightRequest(
                    purpose: item.purpose, apiKey: key, version: version,
                    correlationID: correlation, sentAt: now,
                    deadline: now + (item.request.responseTimeout ?? configuration.requestTimeout)))
        } catch {
            let reason = ClientError.encodingFailed(api: key.description, reason: "\(error)")
            events.append(.failed(item.purpose, reason, wasSent: false))
        }
    }
}

// MARK: - Network and timer events

extension NetworkClient {
    mutating func connected(_ id: ConnectionID, now: Instant) {
        guard let index = indexByConnection[id] else { return }
        connections[index].state = .negotiating(id)
        sendApiVersionsRequest(index, version: ApiVersionsExchange.newest, on: id, now: now)
    }

    private mutating func sendApiVersionsRequest(
        _ index: Int, version: Int16, on id: ConnectionID, now: Instant
    ) {
        let correlation = connections[index].takeCorrelationID()
        let frame = ApiVersionsExchange.frame(
            version: version, correlationID: correlation, clientID: configuration.clientID,
            expected: expectedIdentity(of: connections[index].peer))
        effects.append(.send(id, frame))
        connections[index].inFlight.append(
            NodeConnection.InFlightRequest(
                purpose: nil, apiKey: .apiVersions, version: version, correlationID: correlation,
                sentAt: now,
                deadline: now + min(configuration.apiVersionsTimeout, configuration.requestTimeout))
        )
    }

    /// Handles a received response frame, which has no length prefix.
    mutating func received(_ frame: SharedBytes, on id: ConnectionID, now: Instant) {
        guard let index = indexByConnection[id] else { return }
        guard let request = connections[index].inFlight.first else {
            disconnect(index, because: "received a response with no request in flight", now: now)
            return
        }
        var reader = ByteReader(frame)
        do {
            let correlation = try ResponseHeaderDecoder.read(
                &reader, apiKey: request.apiKey, version: request.version)
            guard correlation == request.correlationID else {
                disconnect(
                    index, because: "received a response with the wrong correlation ID", now: now)
                return
            }
        } catch {
            disconnect(index, because: "malformed response: \(error)", now: now)
            return
        }
        connections[index].inFlight.removeFirst()
        responses = (responses.count + 1, responses.time + (now - request.sentAt))
        guard let purpose = request.purpose else {
            guard request.apiKey == .apiVersions else {
                return handleAuthenticationResponse(index, frame, on: id, now: now)
            }
            handleApiVersionsResponse(
                index, version: request.version, frame.suffix(from: reader.position),
                on: id, now: now)
            return
        }
        events.append(
            .responded(
                purpose, version: request.version, body: frame.suffix(from: reader.position)))
    }

    private mutating func handleApiVersionsResponse(
        _ index: Int, version: Int16, _ body: SharedBytes, on id: ConnectionID, now: Instant
    ) {
        switch ApiVersionsExchange.read(body, version: version) {
        case .versions(let versions):
            if let cause = mismatch(of: versions, with: connections[index].peer) {
                return disconnect(index, because: cause, now: now)
            }
            connections[index].versions = versions
            guard versions[.metadata] != nil || configuration.endpointType == .controllers else {
                let address = connections[index].address.description
                let error = ClientError.rejected(
                    .mismatchedEndpointType,
                    message: "\(address) is a controller listener. Use a broker's address instead.")
                return closeWithError(index, error, now: now)
            }
            guard configuration.credentials == nil else {
                return authenticate(index, on: id, now: now)
            }
            markReady(index, on: id, now: now)
        case .retry(let lower):
            sendApiVersionsRequest(index, version: lower, on: id, now: now)
        case .unusable(let reason):
            disconnect(index, because: reason, now: now)
        }
    }

    /// Marks the connection as ready and sends its queued requests.
    mutating func markReady(_ index: Int, on id: ConnectionID, now: Instant) {
        // A re-authentication continues a connection that has already been reported.
        if connections[index].lastReadyConnection != id {
            let (address, failures) = (connections[index].address, connections[index].failures)
            effects.append(.report(.connected(address, failures: failures)))
        }
        connections[index].lastReadyConnection = id
        connections[index].state = .ready(id)
        connections[index].failures = 0
        connections[index].lastFailure = nil
        events.append(
            .ready(connections[index].peer, followsTimeout: connections[index].isUnresponsive))
        connections[index].isUnresponsive = false
        sendWaiting(index, on: id, now: now)
    }

    /// Handles a closed connection or a failed connection attempt.
    mutating func closed(_ id: ConnectionID, because reason: String, now: Instant) {
        guard let index = indexByConnection.removeValue(forKey: id) else { return }
        var reason = reason
        if configuration.tls == nil, case .negotiating = connections[index].state {
            // A TLS listener closes a plaintext connection at this point. So does a broker that is still starting.
            reason +=
                " before the first response. The broker may be starting or waiting for its controllers: see its log. "
                + "If the listener uses TLS, set security.protocol to SSL or SASL_SSL"
        }
        reportFailure(index, because: reason)
        fail(index, because: reason, now: now)
    }

    /// Closes a connection that has failed, and fails its requests.
    mutating func disconnect(_ index: Int, because reason: String, now: Instant) {
        guard connections[index].connection != nil else { return }
        reportFailure(index, because: reason)
        discardConnection(index, because: reason, now: now)
    }

    /// Closes a connection that the client no longer needs, and fails its requests. A later `closed` event from the
    /// transport for that connection is ignored.
    mutating func discardConnection(_ index: Int, because reason: String, now: Instant) {
        guard let id = connections[index].connection else { return }
        indexByConnection[id] = nil
        effects.append(.close(id))
        fail(index, because: reason, now: now)
    }

    private mutating func reportFailure(_ index: Int, because cause: String) {
        let address = connections[index].address
        let isIdle = connections[index].isReady && connections[index].load == 0
        effects.append(
            .report(
                isIdle
                    ? .idleConnectionClosed(address, cause: cause)
                    : .connectionFailed(address, cause: cause)))
    }

    private mutating func fail(_ index: Int, because reason: String, now: Instant) {
        fail(
            index, .disconnected(peer: connections[index].address.description, cause: reason),
            because: reason, now: now)
    }

    /// Closes an unusable connection and fails all its queued and in-flight requests with `error`.
    mutating func closeWithError(_ index: Int, _ error: ClientError, now: Instant) {
        guard let id = connections[index].connection else { return }
        indexByConnection[id] = nil
        effects.append(.close(id))
        if case .authenticationFailed(_, let reason) = error {
            effects.append(
                .report(.authenticationFailed(connections[index].address, reason: reason)))
        } else {
            reportFailure(index, because: error.description)
        }
        fail(index, error, because: error.description, now: now)
    }

    private mutating func fail(
        _ index: Int, _ error: ClientError, because reason: String, now: Instant
    ) {
        connections[index].authenticator = nil
        connections[index].reauthenticationTime = .distantFuture
        connections[index].failures += 1
        connections[index].lastFailure = reason
        connections[index].isUnresponsive = false
        let delay = reconnect.delay(after: connections[index].failures, using: &random)
        connections[index].state = .idle(notBefore: now + delay)
        let lost = connections[index].inFlight
        let unsent = connections[index].waiting
        connections[index].inFlight.removeAll()
        connections[index].waiting.removeAll()
        for request in lost {
            guard let purpose = request.purpose else { continue }
            events.append(.failed(purpose, error, wasSent: true))
        }
        for request in unsent { events.append(.failed(request.purpose, error, wasSent: false)) }
        events.append(.lost(connections[index].peer))
    }

    /// Handles expired deadlines: throttle times, request timeouts, slow connection attempts and reconnect backoffs.
    mutating func advance(to now: Instant) {
        guard now >= nextDeadline() else { return }
        for index in connections.indices where now >= connections[index].nextDeadline {
            if let until = connections[index].throttledUntil, now >= until {
                connections[index].throttledUntil = nil
                advanceConnection(index, now: now)
            }
            if let oldest = connections[index].inFlight.first, now >= oldest.deadline {
                disconnect(index, because: "the \(oldest.apiKey) request timed out", now: now)
                connections[index].isUnresponsive = true
                continue
            }
            let isSlow = connections[index].shouldFailQueuedRequests(now)
            let overdue = connections[index].waiting.filter { isSlow || now >= $0.deadline }
            connections[index].waiting.removeAll { isSlow || now >= $0.deadline }
            if isSlow { connections[index].hasFailedQueuedRequests = true }
            for request in overdue {
                let address = connections[index].address.description
                let cause = connections[index].lastFailure ?? "the connection attempt timed out"
                events.append(
                    .failed(
                        request.purpose, .disconnected(peer: address, cause: cause),
                        wasSent: false))
            }
            advanceConnection(index, now: now)
        }
    }

    /// Returns the next time at which `advance` must run.
    mutating func nextDeadline() -> Instant {
        if let knownDeadline { return knownDeadline }
        let next = connections.reduce(.distantFuture) { min($0, $1.nextDeadline) }
        knownDeadline = next
        return next
    }

    /// Closes all connections and fails their requests.
    mutating func close(now: Instant) {
        for index in connections.indices {
            discardConnection(index, because: "the client is closed", now: now)
        }
    }
}
