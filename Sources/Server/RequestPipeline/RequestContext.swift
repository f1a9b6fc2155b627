public import Bytes
public import Model
public import Ports
public import ServerCore
internal import Synchronization
public import Wire

/// The context of one request and the route for its response, like Kafka's `RequestContext`.
///
/// A handler must complete the request exactly once, and may do so from any event loop.
public final class RequestContext: Sendable {
    /// The destination of the response.
    package enum Origin: Sendable {
        /// A client connection. `slot` is the position of the response in the request order.
        case connection(LoopBound<ClientConnection>, slot: UInt64)
        /// The Envelope in which a broker forwarded the request (KIP-590). The closure receives the response without
        /// its length prefix, or nil if the handler closed the connection.
        case envelope(@Sendable (SharedBytes?) -> Void)
    }

    /// The estimated memory of a request in flight in addition to its frame: this object and a delayed operation.
    static let overheadBytes = 2 << 10

    public let header: RequestHeader
    /// The request's body, after the header.
    public let body: SharedBytes
    /// The listener that received the request.
    public let listener: ListenerContext
    /// `address:port` of the client.
    public let peer: String
    public let receivedAt: Instant
    package let frame: SharedBytes
    /// The client's principal, such as `User:ann`.
    package let principal: Identifier
    /// True if the client authenticated with a delegation token. Such a client may not use the token APIs (KIP-48).
    package let isTokenAuthenticated: Bool
    /// The ID with which a broker has forwarded the request, if the broker has sent an ID.
    package let forwardingID: ForwardingID?
    /// The request's `request_percentage` accounting, or nil if the client has no such quota.
    package let quota: RequestQuota?
    private let origin: Origin
    /// The monitor that records the request's outcome for the server log and the audit log. Nil for the request inside
    /// an Envelope, because the forwarding broker records that request.
    private let monitor: RequestMonitor?
    /// True if the earlier requests on the connection have shown that the peer is another node.
    private let isFromNode: Bool
    private let onRedirect: (@Sendable (SharedBytes?) -> Void)?
    /// The budget to which the request frame is charged until this object is released.
    private let budget: RequestBudget?
    /// The filter that adds the results of entries that the handler does not see, such as authorization errors.
    private let responseFilter: (any AnyResponseFilter)?
    /// The request's original context, which holds the memory charges. Nil unless this context has a `responseFilter`.
    private let original: RequestContext?

    /// The budget that a large response reserves its memory from.
    private let responseBudget: ResponseBudget?
    /// The response memory that was reserved while this request waited for the `ResponseBudget`, if any.
    private let reservation: ResponseReservation?
    private let chargedEntryBytes = Atomic<Int>(0)

    /// - Parameter onRedirect: For a forwarded request, notifies the broker that this controller is not active. It
    ///   receives the response without its length prefix if the request may have executed.
    package init(
        header: RequestHeader, body: SharedBytes, frame: SharedBytes, listener: ListenerContext,
        peer: String, principal: Identifier = AclBinding.anonymous,
        isTokenAuthenticated: Bool = false, forwardingID: ForwardingID? = nil,
        receivedAt: Instant, origin: Origin,
        onRedirect: (@Sendable (SharedBytes?) -> Void)? = nil, budget: RequestBudget? = nil,
        responseBudget: ResponseBudget? = nil, reservation: ResponseReservation? = nil,
        quota: RequestQuota? = nil, monitor: RequestMonitor? = nil, isFromNode: Bool = false
    ) {
        self.monitor = monitor
        self.isFromNode = isFromNode
        self.quota = quota
        self.responseBudget = responseBudget
        self.reservation = reservation
        self.principal = principal
        self.isTokenAuthenticated = isTokenAuthenticated
        self.forwardingID = forwardingID
        responseFilter = nil
        original = nil
        self.onRedirect = onRedirect
        self.budget = budget
        budget?.acquire(frame.count + Self.overheadBytes)
        self.header = header
        self.body = body
        self.frame = frame
        self.listener = listener
        self.peer = peer
        self.receivedAt = receivedAt
        self.origin = origin
    }

    /// Creates a context for the same request that applies `responseFilter` to the response, and then the filters of
    /// `original`.
    package init(_ original: RequestContext, filteredBy responseFilter: any AnyResponseFilter) {
        header = original.header
        body = original.body
        frame = original.frame
        listener = original.listener
        peer = original.peer
        principal = original.principal
        isTokenAuthenticated = original.isTokenAuthenticated
        forwardingID = original.forwardingID
        receivedAt = original.receivedAt
        origin = original.origin
        monitor = original.monitor
        isFromNode = original.isFromNode
        onRedirect = original.onRedirect
        budget = nil
        quota = original.quota
        responseBudget = original.responseBudget
        reservation = original.reservation
        self.responseFilter = responseFilter
        self.original = original
    }

    deinit { budget?.release(frame.count + Self.overheadBytes + entryBytes) }

    /// True if more than half of the budget to which this request is charged is in use.
    package var isBudgetHalfUsed: Bool {
        if let original { return original.isBudgetHalfUsed }
        return budget.map { $0.used > $0.limit / 2 } ?? false
    }

    /// The memory that is charged for the decoded entries of the request, in addition to its frame.
    var entryBytes: Int {
        original?.entryBytes ?? chargedEntryBytes.load(ordering: .relaxed)
    }

    /// Raises `entryBytes` to at least `count` and returns the increase. Called on the connection's loop.
    package func raiseEntryBytes(to count: Int) -> Int {
        if let original { return original.raiseEntryBytes(to: count) }
        let added = max(count - entryBytes, 0)
        chargedEntryBytes.add(added, ordering: .relaxed)
        budget?.acquire(added)
        return added
    }

    /// The client's address as bytes, as Envelope carries it; empty if it is not an IP address.
    package var peerAddress: SharedBytes { PeerAddress.bytes(of: peer) }

    public var version: Int16 { header.requestApiVersion }

    /// The throttle time that the client's `request_percentage` quota requires in the response.
    package var requestThrottleTime: Duration { quota?.throttleTime ?? .zero }

    /// True if `respond` changes a response, so that a frame from the controller cannot be sent as it is.
    package var hasResponseFilter: Bool { responseFilter != nil }

    private func filtered<Response: ResponseMessage>(_ response: Response) -> Response {
        guard let responseFilter, let original else { return response }
        return original.filtered(responseFilter.apply(response))
    }

    /// Encodes `response` on the caller's event loop and sends it. `version` defaults to the version of the request.
    /// The response's throttle time is raised to `requestThrottleTime`.
    public func respond(_ response: some ResponseMessage, version: Int16? = nil) {
        // Optional chaining would look up the metadata of an optional type for every response.
        var response = response
        if hasResponseFilter { response = filtered(response) }
        recordOutcome(response)
        if let quota {
            response.throttleTimeMs = max(
                response.throttleTimeMs, Int32(clamping: quota.throttleTime.inMilliseconds))
        }
        do throws(EncodeError) {
            let version = version ?? header.requestApiVersion
            switch try encodeOrMeasureResponse(
                response, version: version, correlationID: header.correlationID,
                retainedMax: responseBudget?.unchargedMax ?? ResponseBudget.smallMax,
                sizeMax: responseBudget?.responseMax ?? .max)
            {
            case .frame(let frame): respond(pieces: [.bytes(frame)])
            case .measured(let size): try respond(response, version: version, ofSize: size)
            case .tooLarge: rejectOversizedResponse()
            }
        } catch {
            encodingFailed(error)
        }
    }

    /// Reserves memory for a large response and then encodes it.
    private func respond(
        _ response: some ResponseMessage, version: Int16, ofSize size: Int
    ) throws(EncodeError) {
        func encoded() throws(EncodeError) -> RequestOutcome {
            let frame = try encodeResponse(
                response, version: version, correlationID: header.correlationID, capacity: size)
            return .pieces([.bytes(frame)])
        }
        let canWait = header.apiKey.canWaitForResponseMemory
        // Quorum and controller traffic never depends on the budget.
        guard case .connection(let connection, let slot) = origin, let responseBudget,
            canWait || listener.kind == .broker
        else { return deliver(try encoded()) }
        guard let reserved = reservation ?? responseBudget.reserve(size, canWait: canWait) else {
            return connection.run { connection in
                guard canWait else { return connection.closeForLackOfMemory() }
                connection.waitForResponseMemory(size, for: self, slot: slot)
            }
        }
        let outcome = try encoded()
        connection.run { connection in
            // The connection takes over the memory reservation.
            withExtendedLifetime(reserved) { connection.complete(outcome, for: self, slot: slot) }
        }
    }

    private func rejectOversizedResponse() {
        guard case .connection(let connection, let slot) = origin,
            let limit = responseBudget?.responseMax
        else { return deliver(.close) }
        connection.run { connection in
            connection.reportLimitExceeded(
                .responseSize,
                "The \(self.header.apiKey) response would exceed \(limit) bytes. "
                    + "Request fewer resources at once, or raise socket.request.max.bytes "
                    + "and the memory limit.")
            connection.complete(.close, for: self, slot: slot)
        }
    }

    /// Sends the response frame that `render` writes, for handlers that do not use a generated message.
    package func respond(rendering render: () throws(EncodeError) -> [OutgoingChunk]) {
        do throws(EncodeError) {
            respond(pieces: try render())
        } catch {
            encodingFailed(error)
        }
    }

    /// Logs the failure and closes the connection, so that the client does not wait for the response.
    package func encodingFailed(_ error: EncodeError) {
        if case .connection(let connection, _) = origin {
            connection.run { [header, peer] in
                $0.server.logEncodingFailure(to: header, error, peer: peer)
            }
        }
        deliver(.close)
    }

    /// The user name for quota lookups: the principal without its type prefix.
    package var user: Identifier { Self.user(of: principal) }

    static func user(of principal: Identifier) -> Identifier {
        principal.utf8.contains(UInt8(ascii: ":")) ? principal.principalName : principal
    }

    /// Whether the request came inside an Envelope.
    package var isForwarded: Bool { onRedirect != nil }

    /// Returns NOT_CONTROLLER to the broker that forwarded the request, so that it retries at the active controller.
    package func redirect() {
        guard let onRedirect else { preconditionFailure("The request was not forwarded.") }
        onRedirect(nil)
    }

    /// Returns NOT_CONTROLLER to the broker for a request that was in flight when the controller resigned. The Envelope
    /// also carries `response`, because the request may have executed.
    package func redirect(with response: some ResponseMessage) {
        guard let onRedirect else { preconditionFailure("The request was not forwarded.") }
        let response = filtered(response)
        do throws(EncodeError) {
            let frame = try encodeResponse(
                response, version: version, correlationID: header.correlationID)
            onRedirect(frame.suffix(from: 4))
        } catch {
            encodingFailed(error)
        }
    }

    /// Sends a complete response frame, including the length prefix.
    public func respond(pieces: [OutgoingChunk]) { deliver(.pieces(pieces)) }

    /// Completes the request without a response (Produce with acks=0). If authorization failed for part of the request,
    /// this method closes the connection, which is the only way to signal the error.
    public func completeWithoutResponse() { deliver(responseFilter == nil ? .none : .close) }

    /// Closes the client's connection instead of responding.
    public func closeConnection() {
        recordOutcome(errors: nil)
        deliver(.close)
    }

    private func deliver(_ outcome: RequestOutcome) {
        switch origin {
        case .connection(let connection, let slot) where connection.loop.isCurrent:
            connection.take().complete(outcome, for: self, slot: slot)
        case .connection(let connection, let slot):
            connection.postCoalesced { $0.complete(outcome, for: self, slot: slot) }
        case .envelope(let wrap):
            guard case .pieces(let pieces) = outcome, case .bytes(let frame)? = pieces.first else {
                wrap(nil)
                return
            }
            precondition(pieces.count == 1, "A forwarded response must be one buffer.")
            wrap(frame.suffix(from: 4))
        }
    }
}

// MARK: - The server log

extension RequestContext {
    private var monitoredRequest: RequestMonitor.Request {
        .init(
            header: header, body: body, principal: principal, peer: peer, listener: listener.name,
            receivedAt: receivedAt)
    }

    /// Passes the errors in `response` to the `RequestMonitor`. `respond` calls this method, so a handler needs to call
    /// it only if the handler encodes the response itself.
    package func recordOutcome(_ response: some ResponseMessage) {
        var errors = ResponseErrors()
        response.collectErrors(into: &errors)
        recordOutcome(errors: errors)
    }

    /// Passes the outcome of the request to the `RequestMonitor`. `errors` is nil if the client gets no response.
    package func recordOutcome(errors: ResponseErrors?) {
        monitor?.requestCompleted(
            monitoredRequest, errors: errors, api: header.apiKey, isFromNode: isFromNode)
    }

    /// Records that the quota with this name delays the client's next request by `length`.
    func recordThrottle(of length: Duration, by quota: String) {
        monitor?.clientThrottled(monitoredRequest, for: length, by: quota)
    }

    /// Records that a consumer's fetch has returned no records, although the log of `partition` has more records.
    /// `offset` is the end of the records that the consumer may read, and `cause` explains why the later records are
    /// not readable yet.
    package func recordWait(for partition: String, at offset: Offset, cause: String) {
        monitor?.consumerWaited(
            monitoredRequest, partition: partition, offset: offset, cause: cause)
    }
}
