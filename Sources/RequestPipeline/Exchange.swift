public import Bytes
public import Model
public import Ports
public import ServerCore
internal import Synchronization
public import Wire

/// The context of one request and the route for its response, like Kafka's `RequestContext`.
///
/// A handler must complete the exchange exactly once, and may do so from any event loop.
public final class Exchange: Sendable {
    /// The destination of the response.
    package enum Origin: Sendable {
        /// A client connection. `slot` is the position of the response in the request order.
        case connection(LoopBound<ClientConnection>, slot: UInt64)
        /// The Envelope in which a broker forwarded the request (KIP-590). The closure receives the response without
        /// its length prefix, or nil if the handler closed the connection.
        case envelope(@Sendable (SharedBytes?) -> Void)
    }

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
    package let isByToken: Bool
    private let origin: Origin
    private let redirected: (@Sendable () -> Void)?
    /// The budget to which the request frame is charged until this object is released.
    private let budget: RequestBudget?
    /// The amendment that adds authorization errors to the response, and the original exchange.
    private let amendment: (by: any AnyAmendment, of: Exchange)?

    /// The budget that a large response reserves its memory from.
    private let responses: ResponseBudget?
    /// The memory that this request has already waited for.
    private let reservation: ResponseReservation?
    private let chargedEntryBytes = Atomic<Int>(0)

    /// - Parameter redirected: For a forwarded request, notifies the broker that this controller is not active.
    package init(
        header: RequestHeader, body: SharedBytes, frame: SharedBytes, listener: ListenerContext,
        peer: String, principal: Identifier = AccessRule.anonymous, isByToken: Bool = false,
        receivedAt: Instant, origin: Origin,
        redirected: (@Sendable () -> Void)? = nil, budget: RequestBudget? = nil,
        responses: ResponseBudget? = nil, reservation: ResponseReservation? = nil
    ) {
        self.responses = responses
        self.reservation = reservation
        self.principal = principal
        self.isByToken = isByToken
        amendment = nil
        self.redirected = redirected
        self.budget = budget
        budget?.take(frame.count)
        self.header = header
        self.body = body
        self.frame = frame
        self.listener = listener
        self.peer = peer
        self.receivedAt = receivedAt
        self.origin = origin
    }

    /// Creates an exchange for the same request that applies `amendment` to the response before sending it.
    package init(_ whole: Exchange, amendedBy amendment: any AnyAmendment) {
        header = whole.header
        body = whole.body
        frame = whole.frame
        listener = whole.listener
        peer = whole.peer
        principal = whole.principal
        isByToken = whole.isByToken
        receivedAt = whole.receivedAt
        origin = whole.origin
        redirected = whole.redirected
        budget = nil
        responses = whole.responses
        reservation = whole.reservation
        self.amendment = (by: amendment, of: whole)
    }

    deinit { budget?.give(frame.count + entryBytes) }

    /// The memory that is charged for the decoded entries of the request, in addition to its frame.
    var entryBytes: Int { amendment?.of.entryBytes ?? chargedEntryBytes.load(ordering: .relaxed) }

    /// Raises `entryBytes` to at least `count` and returns the increase. Called on the connection's loop.
    package func raiseEntryBytes(to count: Int) -> Int {
        if let amendment { return amendment.of.raiseEntryBytes(to: count) }
        let added = max(count - entryBytes, 0)
        chargedEntryBytes.add(added, ordering: .relaxed)
        budget?.take(added)
        return added
    }

    /// The client's address as bytes, as Envelope carries it; empty if it is not an IP address.
    package var peerAddress: SharedBytes { PeerAddress.bytes(of: peer) }

    public var version: Int16 { header.requestApiVersion }

    /// Encodes `response` on the caller's event loop and sends it. `version` defaults to the version of the request.
    public func respond(_ response: some ResponseMessage, version: Int16? = nil) {
        let response = amendment?.by.amend(response) ?? response
        do throws(EncodeError) {
            let version = version ?? header.requestApiVersion
            switch try encodeOrMeasureResponse(
                response, version: version, correlationID: header.correlationID,
                retainedMax: ResponseBudget.smallMax, sizeMax: responses?.responseMax ?? .max)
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
        func encoded() throws(EncodeError) -> Answer {
            let frame = try encodeResponse(
                response, version: version, correlationID: header.correlationID, capacity: size)
            return .pieces([.bytes(frame)])
        }
        let canWait = header.apiKey.canWaitForResponseMemory
        // Quorum and controller traffic never depends on the budget.
        guard case .connection(let connection, let slot) = origin, let responses,
            canWait || listener.kind == .broker
        else { return deliver(try encoded()) }
        guard let reserved = reservation ?? responses.reserve(size, canWait: canWait) else {
            return connection.run { connection in
                guard canWait else { return connection.closeForLackOfMemory() }
                connection.waitForResponseMemory(size, for: self, slot: slot)
            }
        }
        let answer = try encoded()
        connection.run { connection in
            // The connection takes the charge over.
            withExtendedLifetime(reserved) { connection.answer(answer, to: self, slot: slot) }
        }
    }

    private func rejectOversizedResponse() {
        guard case .connection(let connection, let slot) = origin,
            let limit = responses?.responseMax
        else { return deliver(.close) }
        connection.run { connection in
            connection.report(
                .responseSize,
                "The \(self.header.apiKey) response would exceed \(limit) bytes. "
                    + "Request fewer resources at once, or raise socket.request.max.bytes.")
            connection.answer(.close, to: self, slot: slot)
        }
    }

    /// Sends the response frame that `render` writes, for handlers that do not use a generated message.
    package func respond(rendering render: () throws(EncodeError) -> [OutgoingPiece]) {
        do throws(EncodeError) {
            respond(pieces: try render())
        } catch {
            encodingFailed(error)
        }
    }

    /// Logs the failure and closes the connection, so that the client does not wait for the response.
    private func encodingFailed(_ error: EncodeError) {
        if case .connection(let connection, _) = origin {
            connection.run { [header, peer] in
                $0.server.responseNotEncoded(to: header, error, peer: peer)
            }
        }
        deliver(.close)
    }

    /// The user name for quota lookups: the principal without its type prefix.
    package var user: Identifier {
        principal.utf8.contains(UInt8(ascii: ":")) ? principal.principalName : principal
    }

    /// Whether the request came inside an Envelope.
    package var isForwarded: Bool { redirected != nil }

    /// Returns NOT_CONTROLLER to the broker that forwarded the request, so that it retries at the active controller.
    package func redirect() {
        guard let redirected else { preconditionFailure("The request was not forwarded.") }
        redirected()
    }

    /// Sends a complete response frame, including the length prefix.
    public func respond(pieces: [OutgoingPiece]) { deliver(.pieces(pieces)) }

    /// Completes the request without a response (Produce with acks=0). If authorization failed for part of the request,
    /// this method closes the connection, which is the only way to signal the error.
    public func finishSilently() { deliver(amendment == nil ? .none : .close) }

    /// Closes the client's connection instead of responding.
    public func closeConnection() { deliver(.close) }

    private func deliver(_ answer: Answer) {
        switch origin {
        case .connection(let connection, let slot) where connection.loop.isCurrent:
            connection.take().answer(answer, to: self, slot: slot)
        case .connection(let connection, let slot):
            connection.postGathered { $0.answer(answer, to: self, slot: slot) }
        case .envelope(let wrap):
            guard case .pieces(let pieces) = answer, case .bytes(let frame)? = pieces.first else {
                wrap(nil)
                return
            }
            precondition(pieces.count == 1, "A forwarded response must be one buffer.")
            wrap(frame.suffix(from: 4))
        }
    }
}
