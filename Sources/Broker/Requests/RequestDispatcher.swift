internal import Bytes
internal import Model
internal import Ports
internal import Telemetry
internal import Wire

/// An error for which the node cannot send a response and closes the connection instead.
enum RequestError: Error, Equatable {
    case malformedHeader(DecodeError)
    case malformedBody(ApiKey, DecodeError)
    case unknownAPI(Int16)
    /// No rule in `ssl.principal.mapping.rules` matches the subject of the client certificate.
    case unmappedSubject(String)
    /// The listener does not serve the API, or not in that version.
    case unsupportedRequest(ApiKey, version: Int16)
}

/// The dispatcher that decodes request headers and calls the API handlers, like Kafka's `KafkaApis`. Each instance
/// serves one listener on one event loop.
final class RequestDispatcher {
    let listener: ListenerContext
    let shard: Shard
    let metrics: NetworkMetrics
    let listenerMetrics: ListenerMetrics
    let table: APITable
    /// The budget for requests in flight. Nil on controller listeners, because other requests wait for the controller.
    let budget: RequestBudget?
    /// The budget for partially received requests. Nil on controller listeners.
    let partialFrameBudget: RequestBudget?
    let responseBudget: ResponseBudget
    let scheduler: TimeSliceScheduler

    init(listener: ListenerContext, shard: Shard, table: APITable) {
        self.listener = listener
        self.shard = shard
        self.table = table
        metrics = shard.metrics.network
        listenerMetrics = metrics.listener(listener.name)
        budget = listener.kind == .broker ? shard.node.requestBudget : nil
        partialFrameBudget =
            listener.kind == .broker
            ? shard.node.partialFrameBudget : shard.node.controllerPartialFrameBudget
        responseBudget =
            listener.kind == .broker
            ? shard.node.responseBudget : shard.node.controllerResponseBudget
        scheduler = shard.turns
    }

    /// Decodes the header in `frame` and dispatches the request. The caller must close the connection if this throws.
    func begin(
        _ frame: SharedBytes, from connection: ClientConnection, origin: RequestContext.Origin,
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
            RequestContext(
                header: header, body: body, frame: frame, listener: listener,
                peer: connection.peer, principal: try connection.principal(),
                isTokenAuthenticated: connection.identity.isTokenAuthenticated,
                receivedAt: shard.loop.now,
                origin: origin, budget: budget, responseBudget: responseBudget,
                reservation: reservation),
            connection: connection)
    }

    /// Runs the handler of an exchange's API.
    func dispatch(_ context: RequestContext, connection: ClientConnection?) throws(RequestError) {
        let header = context.header
        guard let entry = table.entry(header.apiKey, on: listener.kind) else {
            // ApiVersions gets a response in every version, so only other APIs can fail here.
            throw .unsupportedRequest(header.apiKey, version: header.requestApiVersion)
        }
        guard entry.versions.contains(header.requestApiVersion) || header.apiKey == .apiVersions
        else {
            throw .unsupportedRequest(header.apiKey, version: header.requestApiVersion)
        }
        // The Fetch handler counts its own requests, once it knows whether the sender is a follower.
        if header.apiKey != .fetch {
            // ApiVersions can arrive in any version. The metrics count all unsupported versions as -1.
            let isSupported = entry.versions.contains(header.requestApiVersion)
            metrics.requestStarted(
                header.apiKey, version: isSupported ? header.requestApiVersion : -1)
            connection?.completeParkedFetches()
        }
        do throws(DecodeError) {
            let scope = RequestScope(context: context, shard: shard, connection: connection)
            if let allowed = try scope.authorizedScope { try entry.handle(allowed) }
            if let connection, connection.isFromNode == nil, !header.apiKey.isHandshake {
                connection.isFromNode = false
            }
        } catch {
            throw .malformedBody(header.apiKey, error)
        }
    }

    func recordRejectedRequest(_ error: RequestError, peer: String) {
        listenerMetrics.requestRejected()
        if case .malformedBody(_, .tooManyElements) = error { metrics.limitReached(.entries) }
        shard.node.log.write(
            .warn, "requestRejected", peer: PeerAddress.host(of: peer),
            ["peer": peer, "listener": listener.name, "cause": error.explanation])
    }

    /// Logs that the response to a request could not be encoded.
    func logEncodingFailure(to header: RequestHeader, _ error: EncodeError, peer: String) {
        shard.node.log.write(
            .error, "responseEncodingFailed", peer: PeerAddress.host(of: peer),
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
            shard.controlPlane?.run { $0.isolationMonitor?.followerDisconnected(follower) }
        }
        if let broker = connection.heartbeatSender {
            let wasClosed = reason == .closedByPeer
            shard.controlPlane?.run {
                $0.controller?.connectionLost(by: broker, wasClosed: wasClosed)
            }
        }
        switch reason {
        case .invalidFrame(let length):
            listenerMetrics.requestRejected()
            shard.node.log.write(
                .warn, "invalidFrame", peer: PeerAddress.host(of: connection.peer),
                [
                    "peer": connection.peer, "listener": listener.name, "length": length,
                    "cause": InvalidFrameDiagnosis.likelyCause(
                        length, beforeAuthentication: connection.isUnauthenticated),
                ])
        case .failed(let error) where error.kind == .insecure:
            listenerMetrics.connectionRejected(.tlsHandshake)
            shard.node.log.write(
                .warn, "tlsHandshakeFailed", peer: PeerAddress.host(of: connection.peer),
                ["peer": connection.peer, "listener": listener.name, "cause": error.reason])
        case .closedByPeer, .failed, .closedLocally, .idle:
            break
        }
    }
}

extension ApiKey {
    /// True for the handshake APIs, with which both nodes and clients begin a connection.
    fileprivate var isHandshake: Bool {
        self == .apiVersions || self == .saslHandshake || self == .saslAuthenticate
    }
}

/// The context in which a handler starts a request. Valid only on the event loop of the connection.
struct RequestScope {
    let context: RequestContext
    let shard: Shard
    /// Nil for a request that came inside an Envelope.
    let connection: ClientConnection?
    /// The decoded request after authorization has removed the entries that the client may not access.
    var authorizedRequest: (any RequestMessage)?

    /// Marks the connection as another node's, which exempts it from the `RequestBudget`. Handlers of inter-node
    /// requests call this. It has no effect if ACLs deny CLUSTER_ACTION to the client.
    func markAsFromNode() {
        if access?.isAllowed(.clusterAction) != false { connection?.isFromNode = true }
    }

    /// Counts a Fetch request in the follower or consumer metrics.
    func countFetch(isFollower: Bool) {
        connection?.isFromFollower = isFollower
        shard.metrics.network.requestStarted(
            .fetch, version: context.version, isFollower: isFollower)
    }

    /// Decodes the whole body as `Request`.
    func request<Request: RequestMessage>(
        _ type: Request.Type = Request.self
    ) throws(DecodeError) -> Request {
        if let authorizedRequest, let authorized = authorizedRequest as? Request {
            return authorized
        }
        // Each entry takes at least one byte, so a small body cannot reach a limit on entries.
        guard context.body.count > RequestEntryLimits.comparedMax else {
            var reader = ByteReader(context.body)
            return try Request(from: &reader, version: context.version)
        }
        let (request, entries): (Request, Int) = try RequestEntryLimits.decode(
            context.body, version: context.version)
        charge(entries: entries)
        return request
    }
}

/// A diagnosis of an invalid frame length, for the log.
enum InvalidFrameDiagnosis {
    /// Returns the likely cause of the invalid `length`.
    ///
    /// - Parameter isUnauthenticated: True if the listener requires authentication and the client has not authenticated yet.
    static func likelyCause(_ length: Int64, beforeAuthentication isUnauthenticated: Bool) -> String
    {
        let bytes = (0..<4).map { UInt8(truncatingIfNeeded: length >> (24 - 8 * $0)) }
        if bytes[0] == 0x16, bytes[1] == 0x03 {
            return "The client sent a TLS hello, but this listener is PLAINTEXT. "
                + "Check the client's security.protocol."
        }
        if ["GET ", "POST", "HEAD", "PUT "].contains(String(decoding: bytes, as: UTF8.self)) {
            return "The client sent an HTTP request. Use http.listener for metrics."
        }
        if bytes[0] == 0x15, bytes[1] == 0x03 {
            return "The client sent a TLS alert, but this listener is PLAINTEXT."
        }
        if length < 0 { return "The length is negative. The peer does not use the Kafka protocol." }
        return "The request is larger than "
            + (isUnauthenticated ? "sasl.server.max.receive.size." : "socket.request.max.bytes.")
    }
}

extension RequestError {
    /// A one-line description for the log.
    var explanation: String {
        switch self {
        case .malformedHeader(let error): "malformed request header: \(error)"
        case .malformedBody(let api, .tooManyElements):
            "The \(api) request has more than \(RequestEntryLimits.limit(of: api)) entries, or too many "
                + "entries for the length of its names. Split it into smaller requests."
        case .malformedBody(let api, let error): "malformed \(api) request: \(error)"
        case .unmappedSubject(let subject):
            "No rule in ssl.principal.mapping.rules matches the certificate subject \(subject)."
        case .unknownAPI(let key): "unknown API key \(key)"
        case .unsupportedRequest(let api, let version):
            "This listener does not support \(api) v\(version)."
        }
    }
}
