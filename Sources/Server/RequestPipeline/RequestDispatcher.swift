package import Bytes
internal import Configuration
internal import Model
internal import Ports
package import ServerCore
internal import Telemetry
package import Wire

/// An error for which the node cannot send a response and closes the connection instead.
package enum RequestError: Error, Equatable {
    case malformedHeader(DecodeError)
    case malformedBody(ApiKey, DecodeError)
    case unknownAPI(Int16)
    /// No rule in `ssl.principal.mapping.rules` matches the subject of the client certificate.
    case unmappedSubject(String)
    /// The listener does not serve the API in the request's version. `supported` is nil if the listener does not serve
    /// the API at all.
    case unsupportedRequest(RequestHeader, supported: ClosedRange<Int16>?)
}

/// The dispatcher that decodes request headers and calls the API handlers, like Kafka's `KafkaApis`. Each instance
/// serves one listener on one event loop.
package final class RequestDispatcher {
    package let listener: ListenerContext
    let connectionManager: ConnectionManager
    let context: ShardContext
    let metrics: NetworkMetrics
    let listenerMetrics: ListenerMetrics
    let dispatcher: any RequestHandler
    /// The budget for the clients' requests in flight. Broker and controller listeners have separate budgets, because a
    /// broker's requests wait for the controller.
    let budget: RequestBudget
    /// The memory budget for partially received requests. Broker and controller listeners have separate budgets.
    let partialFrameBudget: RequestBudget
    /// True if requests are copied out of the loop's read buffer, so that a small delayed request does not retain it.
    let copiesRequests: Bool
    let responseBudget: ResponseBudget
    let scheduler: TimeSliceScheduler

    package init(
        listener: ListenerContext, connectionManager: ConnectionManager,
        dispatcher: any RequestHandler
    ) {
        self.listener = listener
        self.connectionManager = connectionManager
        self.dispatcher = dispatcher
        context = connectionManager.context
        metrics = context.metrics.network
        listenerMetrics = metrics.listener(listener.name)
        budget =
            listener.kind == .broker
            ? context.node.requestBudget : context.node.controllerRequestBudget
        partialFrameBudget =
            listener.kind == .broker
            ? context.node.partialFrameBudget : context.node.controllerPartialFrameBudget
        responseBudget =
            listener.kind == .broker
            ? context.node.responseBudget : context.node.controllerResponseBudget
        copiesRequests = context.node.memory.isSmall
        scheduler = context.timeSliceScheduler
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
        let principal = try connection.principal()
        let quota =
            context.hasRequestQuotas && isSubjectToRequestQuota(header.apiKey, on: connection)
            ? context.requestQuota(of: principal, clientID: header.clientID) : nil
        let request = RequestContext(
            header: header, body: body, frame: frame, listener: listener,
            peer: connection.peer, principal: principal,
            isTokenAuthenticated: connection.identity.isTokenAuthenticated,
            receivedAt: context.loop.now,
            origin: origin, budget: connection.requestBudget(for: frame),
            responseBudget: responseBudget,
            reservation: reservation, quota: quota, monitor: connectionManager.monitor,
            isFromNode: connection.isFromNode == true)
        defer {
            if case .connection(_, let slot) = origin {
                connectionManager.stalledRequests.watch(request, in: slot, of: connection)
            }
        }
        guard let quota else { return try dispatcher.dispatch(request, connection: connection) }
        try quota.measureDispatch { () throws(RequestError) in
            try dispatcher.dispatch(request, connection: connection)
        }
        metrics.requestQuotas.record(quota)
    }

    /// Returns false for controller listeners and for the requests with which a client authenticates. Handlers exempt
    /// further requests through `RequestQuota.isExempt`.
    private func isSubjectToRequestQuota(_ api: ApiKey, on connection: ClientConnection) -> Bool {
        listener.kind == .broker && !connection.isUnauthenticated && api != .saslHandshake
            && api != .saslAuthenticate
    }

    func recordRejectedRequest(_ error: RequestError, peer: String, software: ClientSoftware?) {
        listenerMetrics.requestRejected()
        if case .malformedBody(_, .tooManyElements) = error { metrics.limitReached(.entries) }
        var fields: LogFields = ["peer": peer, "listener": listener.name]
        if case .unsupportedRequest(let header, _) = error {
            fields.append("client", header.clientID ?? "")
        }
        if let software { fields.append("software", "\(software.name) \(software.version)") }
        fields.append("cause", error.explanation)
        context.node.log.write(.warn, "requestRejected", peer: PeerAddress.host(of: peer), fields)
    }

    /// Logs that the response to a request could not be encoded.
    func logEncodingFailure(to header: RequestHeader, _ error: EncodeError, peer: String) {
        context.node.log.write(
            .error, "responseEncodingFailed", peer: PeerAddress.host(of: peer),
            [
                "peer": peer, "listener": listener.name,
                "request": "\(header.apiKey) v\(header.requestApiVersion)", "cause": "\(error)",
            ])
    }

    private func invalidFrameCause(_ length: Int64, on connection: ClientConnection) -> String {
        let node = context.node
        guard length > node.requestSizeMax, length <= node.configuration.requestMaxBytes else {
            return InvalidFrameDiagnosis.likelyCause(
                length, beforeAuthentication: connection.isUnauthenticated)
        }
        return "The node's memory limit allows requests of at most \(node.requestSizeMax) bytes. "
            + "Send smaller requests, or raise the memory limit."
    }

    /// Tracks whether a client has connected with the listener's current TLS settings. Nil for a plaintext listener.
    var tlsAcceptance: TLSAcceptance? { context.node.security.tlsAcceptance(of: listener.name) }

    func connectionClosed(_ connection: ClientConnection, _ reason: CloseReason) {
        connectionManager.connectionClosed(connection)
        connectionManager.clientRefresher.unregister(connection)
        context.node.clientTelemetry.connectionClosed(peer: connection.peer)
        if let follower = connection.usage.follower, reason.isByPeer {
            context.controlPlane?.run { $0.followerDisconnected(follower) }
        }
        if let broker = connection.heartbeatSender {
            let wasClosed = reason == .closedByPeer
            context.controlPlane?.run {
                $0.heartbeatConnectionLost(by: broker, wasClosed: wasClosed)
            }
        }
        switch reason {
        case .invalidFrame(let length):
            listenerMetrics.requestRejected()
            var fields: LogFields = [
                "peer": connection.peer, "listener": listener.name, "length": length,
                "cause": invalidFrameCause(length, on: connection),
            ]
            let software = connection.identity.software
            if software != .unknown || connection.isFromNode != nil {
                fields.append("software", "\(software.name) \(software.version)")
            }
            context.node.log.write(
                .warn, "invalidFrame", peer: PeerAddress.host(of: connection.peer), fields)
        case .failed(let error) where error.kind == .insecure:
            listenerMetrics.connectionRejected(.tlsHandshake)
            var fields: LogFields = [
                "peer": connection.peer, "listener": listener.name, "cause": error.reason,
            ]
            if tlsAcceptance?.isAccepted == true { fields.append("otherClients", "succeeded") }
            context.node.log.write(
                .warn, "tlsHandshakeFailed", peer: PeerAddress.host(of: connection.peer), fields)
        case .closedByPeer, .failed, .closedLocally, .idle:
            break
        }
    }
}

/// A diagnosis of an invalid frame length, for the log.
enum InvalidFrameDiagnosis {
    /// Returns the likely cause of the invalid `length`.
    ///
    /// - Parameter isUnauthenticated: True if the listener requires authentication and the client has not authenticated
    ///   yet.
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
                + "entries for the length of its names or for the memory limit. Split it into smaller requests."
        case .malformedBody(let api, let error): "malformed \(api) request: \(error)"
        case .unmappedSubject(let subject):
            "No rule in ssl.principal.mapping.rules matches the certificate subject \(subject)."
        case .unknownAPI(let key): "unknown API key \(key)"
        case .unsupportedRequest(let header, nil):
            "This listener does not support \(header.apiKey) v\(header.requestApiVersion)."
        case .unsupportedRequest(let header, let supported?):
            "This listener does not support \(header.apiKey) v\(header.requestApiVersion). "
                + "It supports v\(supported.lowerBound) to v\(supported.upperBound). "
                + (header.requestApiVersion < supported.lowerBound
                    ? "Upgrade the client, or let the client negotiate its versions."
                    : "Let the client negotiate its versions.")
        }
    }
}
