internal import Bytes
internal import Model
internal import Wire

/// The state machine for all of a client's connections. It queues requests, negotiates their versions and matches
/// responses to them. It corresponds to Kafka's `NetworkClient`.
///
/// `Network` owns no sockets. It appends the I/O to perform to `effects` and the request results to `events`, and its
/// owner drains both. Links are stored in creation order, so that no behaviour depends on dictionary iteration order.
struct Network: Sendable {
    let configuration: ClientConfiguration
    var links: [Link] = [] { didSet { knownDeadline = nil } }
    /// The cached result of `nextDeadline`. Any change to a link invalidates it.
    private var knownDeadline: Instant?
    var indexByPeer: [Peer: Int] = [:]
    private(set) var indexByConnection: [ConnectionID: Int] = [:]
    private var connectionCount: UInt64 = 0
    var random: PRNG
    private let reconnect: Backoff

    /// The wall-clock time, needed for credentials that expire.
    var wallTime = Timestamp(0)

    /// The cluster of the latest metadata, and the node of the group coordinator. New connections must reach them.
    var clusterID: String?
    var coordinatorID: BrokerID?

    var effects: [ClientEffect] = []
    var events: [NetworkEvent] = []

    init(_ configuration: ClientConfiguration, random: PRNG) {
        self.configuration = configuration
        self.random = random
        reconnect = Backoff(
            first: configuration.reconnectBackoff, most: configuration.reconnectBackoffMax)
        for (index, address) in configuration.bootstrapServers.enumerated() {
            add(Link(peer: .bootstrap(index), address: address))
        }
    }
}

// MARK: - Requests

extension Network {
    /// Queues `request` for `peer` and sends it once the connection is ready, connecting first if necessary. The result
    /// is reported in `events`. The request fails if it cannot be sent by `deadline`.
    mutating func submit(
        _ request: OutgoingRequest, for purpose: RequestPurpose, to peer: Peer, deadline: Instant,
        now: Instant
    ) {
        guard let index = indexByPeer[peer] else {
            let gone = ClientError.disconnected(peer: "\(peer)", cause: "no such node")
            events.append(.failed(purpose, gone, wasSent: false))
            return
        }
        guard links[index].load < configuration.requestsPerServerMax else {
            let full = ClientError.tooMany(
                limit: configuration.requestsPerServerMax, of: "requests to one server")
            events.append(.failed(purpose, full, wasSent: false))
            return
        }
        let waiting = Link.Waiting(purpose: purpose, request: request, deadline: deadline)
        links[index].waiting.append(waiting)
        serve(index, now: now)
    }

    /// Connects to `peer` if there is no connection, after the reconnect backoff if one is in effect.
    mutating func wantConnection(to peer: Peer, now: Instant) {
        guard let index = indexByPeer[peer], links[index].connection == nil else { return }
        links[index].isWanted = true
        serve(index, now: now)
    }

    /// Makes progress on a link: connects, re-authenticates or sends the queued requests.
    private mutating func serve(_ index: Int, now: Instant) {
        switch links[index].state {
        case .idle(let notBefore):
            if now >= notBefore, links[index].wantsConnection { open(index, now: now) }
        case .connecting, .negotiating, .loggingIn:
            break
        case .ready(let connection):
            if now >= links[index].renewalAt, !links[index].waiting.isEmpty {
                logIn(index, on: connection, now: now)
            } else {
                sendWaiting(index, on: connection, now: now)
            }
        }
    }

    private mutating func open(_ index: Int, now: Instant) {
        connectionCount += 1
        let id = ConnectionID(rawValue: connectionCount)
        links[index].state = .connecting(id)
        links[index].isWanted = false
        links[index].slowAfter = now + configuration.patience
        links[index].hasHandedBack = false
        indexByConnection[id] = index
        effects.append(.connect(id, links[index].address))
    }

    private mutating func sendWaiting(_ index: Int, on connection: ConnectionID, now: Instant) {
        guard links[index].pausedUntil == nil else { return }
        let waiting = links[index].waiting
        links[index].waiting.removeAll(keepingCapacity: true)
        for item in waiting { send(item, on: connection, link: index, now: now) }
    }

    private mutating func send(
        _ item: Link.Waiting, on connection: ConnectionID, link index: Int, now: Instant
    ) {
        let key = item.request.apiKey
        guard let version = links[index].versions.best(for: item.request) else {
            let error = ClientError.unsupportedVersion(
                api: key.description, peer: links[index].address.description)
            events.append(.failed(item.purpose, error, wasSent: false))
            return
        }
        do {
            let correlation = links[index].takeCorrelationID()
            let frame = try item.request.frame(
                version: version, correlationID: correlation, clientID: configuration.clientID)
            effects.append(.send(connection, frame))
            guard item.request.expectsAnswer else {
                events.append(.sent(item.purpose))
                return
            }
            links[index].inFlight.append(
                Link.InFlight(
                    purpose: item.purpose, apiKey: key, version: version,
                    correlationID: correlation, sentAt: now,
                    deadline: now + (item.request.answerLimit ?? configuration.requestTimeout)))
        } catch {
            let reason = ClientError.notExpressible(api: key.description, reason: "\(error)")
            events.append(.failed(item.purpose, reason, wasSent: false))
        }
    }
}

// MARK: - Network and timer events

extension Network {
    mutating func connected(_ id: ConnectionID, now: Instant) {
        guard let index = indexByConnection[id] else { return }
        links[index].state = .negotiating(id)
        askForVersions(index, version: ApiVersionsQuestion.newest, on: id, now: now)
    }

    private mutating func askForVersions(
        _ index: Int, version: Int16, on id: ConnectionID, now: Instant
    ) {
        let correlation = links[index].takeCorrelationID()
        let frame = ApiVersionsQuestion.frame(
            version: version, correlationID: correlation, clientID: configuration.clientID)
        effects.append(.send(id, frame))
        links[index].inFlight.append(
            Link.InFlight(
                purpose: nil, apiKey: .apiVersions, version: version, correlationID: correlation,
                sentAt: now,
                deadline: now + min(configuration.greetingTimeout, configuration.requestTimeout)))
    }

    /// Handles a received response frame, which has no length prefix.
    mutating func received(_ frame: SharedBytes, on id: ConnectionID, now: Instant) {
        guard let index = indexByConnection[id] else { return }
        guard let request = links[index].inFlight.first else {
            drop(index, because: "received a response with no request in flight", now: now)
            return
        }
        var reader = ByteReader(frame)
        do {
            let correlation = try ResponsePrelude.read(
                &reader, apiKey: request.apiKey, version: request.version)
            guard correlation == request.correlationID else {
                drop(index, because: "received a response with the wrong correlation ID", now: now)
                return
            }
        } catch {
            drop(index, because: "malformed response: \(error)", now: now)
            return
        }
        links[index].inFlight.removeFirst()
        guard let purpose = request.purpose else {
            guard request.apiKey == .apiVersions else {
                return loginAnswered(index, frame, on: id, now: now)
            }
            versionsAnswered(
                index, version: request.version, frame.suffix(from: reader.position),
                on: id, now: now)
            return
        }
        events.append(
            .answered(
                purpose, version: request.version, body: frame.suffix(from: reader.position)))
    }

    private mutating func versionsAnswered(
        _ index: Int, version: Int16, _ body: SharedBytes, on id: ConnectionID, now: Instant
    ) {
        switch ApiVersionsQuestion.read(body, version: version) {
        case .versions(let versions):
            if let cause = mismatch(of: versions, with: links[index].peer) {
                return drop(index, because: cause, now: now)
            }
            links[index].versions = versions
            guard versions[.metadata] != nil || configuration.endpointType == .controllers else {
                let address = links[index].address.description
                let error = ClientError.refused(
                    .mismatchedEndpointType,
                    message: "\(address) is a controller listener. Use a broker's address instead.")
                return giveUp(index, error, now: now)
            }
            guard configuration.credentials == nil else { return logIn(index, on: id, now: now) }
            opened(index, on: id, now: now)
        case .askAgain(let lower):
            askForVersions(index, version: lower, on: id, now: now)
        case .unusable(let reason):
            drop(index, because: reason, now: now)
        }
    }

    /// Marks the link as ready and sends its queued requests.
    mutating func opened(_ index: Int, on id: ConnectionID, now: Instant) {
        links[index].state = .ready(id)
        links[index].failures = 0
        links[index].lastFailure = nil
        links[index].isMute = false
        events.append(.ready(links[index].peer))
        sendWaiting(index, on: id, now: now)
    }

    /// Handles a closed connection or a failed connection attempt.
    mutating func closed(_ id: ConnectionID, because reason: String, now: Instant) {
        guard let index = indexByConnection.removeValue(forKey: id) else { return }
        var reason = reason
        if configuration.tls == nil, case .negotiating = links[index].state {
            // A TLS listener closes a plaintext connection at this point. So does a broker that is still starting.
            reason +=
                " before the first response. If the listener uses TLS, set security.protocol to "
                + "SSL or SASL_SSL"
        }
        fail(index, because: reason, now: now)
    }

    /// Closes a connection and fails its requests. A later `closed` event from the transport for it is ignored.
    mutating func drop(_ index: Int, because reason: String, now: Instant) {
        guard let id = links[index].connection else { return }
        indexByConnection[id] = nil
        effects.append(.close(id))
        fail(index, because: reason, now: now)
    }

    private mutating func fail(_ index: Int, because reason: String, now: Instant) {
        fail(
            index, .disconnected(peer: links[index].address.description, cause: reason),
            because: reason, now: now)
    }

    /// Closes an unusable connection and fails all its queued and in-flight requests with `error`.
    mutating func giveUp(_ index: Int, _ error: ClientError, now: Instant) {
        guard let id = links[index].connection else { return }
        indexByConnection[id] = nil
        effects.append(.close(id))
        fail(index, error, because: error.description, now: now)
    }

    private mutating func fail(
        _ index: Int, _ error: ClientError, because reason: String, now: Instant
    ) {
        links[index].login = nil
        links[index].renewalAt = .distantFuture
        links[index].failures += 1
        links[index].lastFailure = reason
        links[index].isMute = false
        let pause = reconnect.pause(after: links[index].failures, using: &random)
        links[index].state = .idle(notBefore: now + pause)
        let lost = links[index].inFlight
        let unsent = links[index].waiting
        links[index].inFlight.removeAll()
        links[index].waiting.removeAll()
        for request in lost {
            guard let purpose = request.purpose else { continue }
            events.append(.failed(purpose, error, wasSent: true))
        }
        for request in unsent { events.append(.failed(request.purpose, error, wasSent: false)) }
        events.append(.lost(links[index].peer))
    }

    /// Handles expired deadlines: throttle times, request timeouts, slow connection attempts and reconnect backoffs.
    mutating func advance(to now: Instant) {
        guard now >= nextDeadline() else { return }
        for index in links.indices where now >= links[index].nextDeadline {
            if let until = links[index].pausedUntil, now >= until {
                links[index].pausedUntil = nil
                serve(index, now: now)
            }
            if let oldest = links[index].inFlight.first, now >= oldest.deadline {
                drop(index, because: "the \(oldest.apiKey) request timed out", now: now)
                links[index].isMute = true
                continue
            }
            let isSlow = links[index].isHandBackDue(now)
            let overdue = links[index].waiting.filter { isSlow || now >= $0.deadline }
            links[index].waiting.removeAll { isSlow || now >= $0.deadline }
            if isSlow { links[index].hasHandedBack = true }
            for request in overdue {
                let address = links[index].address.description
                let cause = links[index].lastFailure ?? "the connection attempt timed out"
                events.append(
                    .failed(
                        request.purpose, .disconnected(peer: address, cause: cause),
                        wasSent: false))
            }
            serve(index, now: now)
        }
    }

    /// Returns the next time at which `advance` must run.
    mutating func nextDeadline() -> Instant {
        if let knownDeadline { return knownDeadline }
        let next = links.reduce(.distantFuture) { min($0, $1.nextDeadline) }
        knownDeadline = next
        return next
    }

    /// Closes all connections and fails their requests.
    mutating func close(now: Instant) {
        for index in links.indices { drop(index, because: "the client is closed", now: now) }
    }
}
