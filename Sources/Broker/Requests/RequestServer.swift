internal import Bytes
internal import Model
internal import Ports
internal import Telemetry
internal import Wire

/// A request that cannot even be answered: the connection is closed.
enum RequestError: Error, Equatable {
    case malformedHeader(DecodeError)
    case malformedBody(ApiKey, DecodeError)
    case unknownAPI(Int16)
    /// No rule makes a user of the subject of the client's certificate.
    case namelessSubject(String)
    /// The listener does not serve the API, or not in that version.
    case notServed(ApiKey, version: Int16)
}

/// Takes requests apart and hands them to their handlers. One per listener and loop.
final class RequestServer {
    let listener: ListenerContext
    let shard: Shard
    let metrics: NetworkMetrics
    let connections: ListenerMetrics
    let table: APITable
    /// What requests are charged to; nil where they are not, because they make room for others.
    let budget: RequestBudget?
    /// The same for what has not come whole.
    let arrivals: RequestBudget?
    let responses: ResponseBudget
    let turns: TurnScheduler

    init(listener: ListenerContext, shard: Shard, table: APITable) {
        self.listener = listener
        self.shard = shard
        self.table = table
        metrics = shard.metrics.network
        connections = metrics.listener(listener.name)
        budget = listener.kind == .broker ? shard.node.requestBudget : nil
        arrivals = listener.kind == .broker ? shard.node.arrivalBudget : nil
        responses =
            listener.kind == .broker
            ? shard.node.responseBudget : shard.node.controllerResponseBudget
        turns = shard.turns
    }

    /// Begins the request in `frame`. Throws what must close the connection.
    func begin(
        _ frame: SharedBytes, from connection: ClientConnection, origin: Exchange.Origin,
        reservation: ResponseReservation? = nil
    ) throws(RequestError) {
        let header: RequestHeader
        let body: SharedBytes
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            header = try RequestHeader(request: &reader)
            body = frame.suffix(from: reader.position)
        } catch {
            throw .malformedHeader(error)
        }
        try dispatch(
            Exchange(
                header: header, body: body, frame: frame, listener: listener,
                peer: connection.peer, principal: try connection.principal(),
                isByToken: connection.identity.isByToken, receivedAt: shard.loop.now,
                origin: origin, budget: budget, responses: responses, reservation: reservation),
            connection: connection)
    }

    /// Runs the handler of an exchange's API.
    func dispatch(_ exchange: Exchange, connection: ClientConnection?) throws(RequestError) {
        let header = exchange.header
        guard let entry = table.entry(header.apiKey, on: listener.kind) else {
            // ApiVersions is answered in every version, so only other APIs come here.
            throw .notServed(header.apiKey, version: header.requestApiVersion)
        }
        guard entry.versions.contains(header.requestApiVersion) || header.apiKey == .apiVersions
        else {
            throw .notServed(header.apiKey, version: header.requestApiVersion)
        }
        // A fetch counts when it is known who fetches.
        if header.apiKey != .fetch {
            // ApiVersions comes in any version: those that are not spoken are counted as one.
            let isSpoken = entry.versions.contains(header.requestApiVersion)
            metrics.requestBegun(header.apiKey, version: isSpoken ? header.requestApiVersion : -1)
            connection?.makeWay()
        }
        do throws(DecodeError) {
            let scope = RequestScope(exchange: exchange, shard: shard, connection: connection)
            if let allowed = try scope.passed { try entry.handle(allowed) }
            if let connection, connection.isNodes == nil, !header.apiKey.isOfGreeting {
                connection.isNodes = false
            }
        } catch {
            throw .malformedBody(header.apiKey, error)
        }
    }

    func refused(_ error: RequestError, peer: String) {
        connections.requestRefused()
        if case .malformedBody(_, .tooManyElements) = error { metrics.limitReached(.entries) }
        shard.node.log.write(
            .warn, "requestRefused", peer: PeerAddress.host(of: peer),
            ["peer": peer, "listener": listener.name, "cause": error.explanation])
    }

    /// Logs that the response to a request could not be encoded.
    func responseNotEncoded(to header: RequestHeader, _ error: EncodeError, peer: String) {
        shard.node.log.write(
            .error, "responseNotEncoded", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "listener": listener.name,
                "request": "\(header.apiKey) v\(header.requestApiVersion)", "cause": "\(error)",
            ])
    }

    func connectionClosed(_ connection: ClientConnection, _ reason: CloseReason) {
        if connection.identity.countsTowardsLimit,
            shard.node.configuration.limitsConnections(to: listener)
        {
            shard.node.connections.release(PeerAddress.host(of: connection.peer))
        }
        shard.clientRefresher.unregister(connection)
        if let follower = connection.usage.follower, reason.isByPeer {
            shard.cluster?.run { $0.isolationMonitor?.followerDisconnected(follower) }
        }
        if let broker = connection.heartbeatOf {
            let wasClosed = reason == .closedByPeer
            shard.cluster?.run { $0.controller?.connectionLost(by: broker, wasClosed: wasClosed) }
        }
        switch reason {
        case .invalidFrame(let length):
            connections.requestRefused()
            shard.node.log.write(
                .warn, "invalidFrame", peer: PeerAddress.host(of: connection.peer),
                [
                    "peer": connection.peer, "listener": listener.name, "length": length,
                    "cause": InvalidFrame.guess(length, ofStranger: connection.isStranger),
                ])
        case .failed(let error) where error.kind == .insecure:
            connections.connectionRefused(.tlsHandshake)
            shard.node.log.write(
                .warn, "notEncrypted", peer: PeerAddress.host(of: connection.peer),
                ["peer": connection.peer, "listener": listener.name, "cause": error.reason])
        case .closedByPeer, .failed, .closedLocally, .idle:
            break
        }
    }
}

extension ApiKey {
    /// Nodes and clients alike begin with it.
    fileprivate var isOfGreeting: Bool {
        self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate
    }
}

/// What a handler may use while it begins a request: on the connection's loop.
struct RequestScope {
    let exchange: Exchange
    let shard: Shard
    /// Nil for a request that came inside an Envelope.
    let connection: ClientConnection?
    /// The request without what its client may not do.
    var limitedRequest: (any RequestMessage)?

    /// The request is one that only nodes send: the connection is read without room in the `RequestBudget`. That is not
    /// for those whom access rules forbid to act as a node.
    func isByNode() {
        if access?.isAllowed(.clusterAction) != false { connection?.isNodes = true }
    }

    /// Counts a fetch, of the follower or of a consumer.
    func countFetch(isFollower: Bool) {
        connection?.isFollowers = isFollower
        shard.metrics.network.requestBegun(
            .fetch, version: exchange.version, isFollower: isFollower)
    }

    /// Decodes the whole body as `Request`.
    func request<Request: RequestMessage>(
        _ type: Request.Type = Request.self
    ) throws(DecodeError) -> Request {
        if let limitedRequest, let limited = limitedRequest as? Request { return limited }
        // Each entry takes at least one byte, so a small body cannot reach a limit on entries.
        guard exchange.body.count > RequestEntries.comparedMax else {
            var reader = ByteReader(exchange.body)
            return try Request(from: &reader, version: exchange.version)
        }
        let (request, entries): (Request, Int) = try RequestEntries.decode(
            exchange.body, version: exchange.version)
        charge(entries: entries)
        return request
    }
}

/// What kind of peer sends a length like that, for the log line.
enum InvalidFrame {
    /// - Parameter isStranger: he has not logged in yet, where he must.
    static func guess(_ length: Int64, ofStranger isStranger: Bool) -> String {
        let bytes = (0..<4).map { UInt8(truncatingIfNeeded: length >> (24 - 8 * $0)) }
        if bytes[0] == 0x16, bytes[1] == 0x03 {
            return "a TLS hello; this listener is PLAINTEXT, check the client's security.protocol"
        }
        if ["GET ", "POST", "HEAD", "PUT "].contains(String(decoding: bytes, as: UTF8.self)) {
            return "an HTTP request; metrics are served on http.listener"
        }
        if bytes[0] == 0x15, bytes[1] == 0x03 { return "a TLS alert; this listener is PLAINTEXT" }
        if length < 0 { return "a negative length: the peer does not speak Kafka's protocol" }
        return "longer than "
            + (isStranger ? "sasl.server.max.receive.size" : "socket.request.max.bytes")
    }
}

extension RequestError {
    /// One line for an operator.
    var explanation: String {
        switch self {
        case .malformedHeader(let error): "malformed request header: \(error)"
        case .malformedBody(let api, .tooManyElements):
            "The \(api) request has more than \(RequestEntries.limit(of: api)) entries, or too many "
                + "entries for the length of its names. Split it into smaller requests."
        case .malformedBody(let api, let error): "malformed \(api) request: \(error)"
        case .namelessSubject(let subject):
            "ssl.principal.mapping.rules has no name for the certificate of \(subject)"
        case .unknownAPI(let key): "unknown API key \(key)"
        case .notServed(let api, let version): "\(api) v\(version) is not served here"
        }
    }
}
