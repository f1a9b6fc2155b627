public import Bytes
public import Model
public import Ports
internal import Synchronization
public import Wire

/// One request and the way its answer goes. May be answered from any loop, once.
public final class Exchange: Sendable {
    /// Where the answer goes.
    enum Origin: Sendable {
        /// Back to a client, in its place among the answers.
        case connection(LoopBound<ClientConnection>, slot: UInt64)
        /// Into the Envelope that a broker wrapped around it (KIP-590), without the length; nil if the
        /// connection would have been closed instead.
        case envelope(@Sendable (SharedBytes?) -> Void)
    }

    public let header: RequestHeader
    /// The request's body, after the header.
    public let body: SharedBytes
    /// Which listener it came by.
    public let listener: ListenerContext
    /// `address:port` of the client.
    public let peer: String
    public let receivedAt: Instant
    let frame: SharedBytes
    /// Who asks, as `User:ann`.
    let principal: Identifier
    /// Whether he has logged in by a delegation token, which gives no right to tokens (KIP-48).
    let isByToken: Bool
    private let origin: Origin
    private let redirected: (@Sendable () -> Void)?
    /// What the frame is charged to, as long as this lives.
    private let budget: RequestBudget?
    /// What access rules change of the answer, and the exchange whose answer it is.
    private let amendment: (by: any AnyAmendment, of: Exchange)?

    /// The budget that a large response reserves its memory from.
    private let responses: ResponseBudget?
    /// The memory that this request has already waited for.
    private let reservation: ResponseReservation?
    private let chargedEntryBytes = Atomic<Int>(0)

    /// `redirected`: how a forwarded request is told that this controller is not the active one.
    init(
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

    /// The same request, whose answer is changed on its way out.
    init(_ whole: Exchange, amendedBy amendment: any AnyAmendment) {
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
    func raiseEntryBytes(to count: Int) -> Int {
        if let amendment { return amendment.of.raiseEntryBytes(to: count) }
        let added = max(count - entryBytes, 0)
        chargedEntryBytes.add(added, ordering: .relaxed)
        budget?.take(added)
        return added
    }

    /// The client's address as bytes, as Envelope carries it; empty if it is not an IP address.
    var peerAddress: SharedBytes { PeerAddress.bytes(of: peer) }

    public var version: Int16 { header.requestApiVersion }

    /// Answers with `response` in the request's version, or another where the protocol has it so. Encoding
    /// happens on the caller's loop.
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
    func respond(rendering render: () throws(EncodeError) -> [OutgoingPiece]) {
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

    /// Who asks, as limits name him: without the kind of his name.
    var user: Identifier {
        principal.utf8.contains(UInt8(ascii: ":")) ? principal.principalName : principal
    }

    /// Whether the request came inside an Envelope.
    var isForwarded: Bool { redirected != nil }

    /// Tells the broker that forwarded the request that another controller is active: it asks anew.
    func redirect() {
        guard let redirected else { preconditionFailure("only forwarded requests are redirected") }
        redirected()
    }

    /// Answers with a whole frame, length included.
    public func respond(pieces: [OutgoingPiece]) { deliver(.pieces(pieces)) }

    /// Ends the request without an answer (Produce with acks=0). If a part of it was refused, a closed connection is
    /// all that can tell.
    public func finishSilently() { deliver(amendment == nil ? .none : .close) }

    /// Closes the client's connection instead of an answer.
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
            precondition(pieces.count == 1, "a forwarded answer is one frame")
            wrap(frame.suffix(from: 4))
        }
    }
}

/// The listener a request came by: what it may ask and which addresses it is told.
public struct ListenerContext: Hashable, Sendable {
    /// Upper case.
    public let name: String
    public let kind: ListenerKind

    public init(name: String, kind: ListenerKind) {
        self.name = name
        self.kind = kind
    }
}

/// Broker listeners and controller listeners serve different APIs.
public enum ListenerKind: Hashable, Sendable {
    case broker
    case controller
}
