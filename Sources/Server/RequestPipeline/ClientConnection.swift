package import Bytes
internal import Health
package import Model
package import Ports
package import ServerCore
internal import Wire

/// The server side of a client connection. It turns frames into `RequestContext`s and sends the responses in request
/// order.
///
/// Requests on one connection are processed concurrently. A response is held back until all earlier responses have been
/// sent. Partitions receive the requests in order, because an event loop runs posted work in order.
///
/// Back-pressure: the connection stops reading and starting requests while it has `inFlightMax` requests in flight,
/// `inFlightBytesMax` request bytes in flight, a wide request in flight, or `unsentMax` unsent response bytes. It also
/// stops reading while the node's `RequestBudget` is exhausted, unless the peer is another node. One read can contain
/// thousands of requests, so the connection yields the event loop after `requestTimeSliceMax`.
///
/// Unread responses are charged to the node's `ResponseBudget`. Requests that arrive when the loop has used up its time
/// slice wait in the `TimeSliceScheduler`.
package final class ClientConnection: ConnectionHandler {
    /// The maximum number of requests in flight on one connection.
    static let inFlightMax = 256
    /// The maximum total size in bytes of the requests in flight. The request that crosses the limit is still accepted.
    static let inFlightBytesMax = 32 << 20
    /// The number of unsent response bytes at which the connection stops starting requests.
    static let unsentMax = 16 << 20

    /// How long the requests from one read may occupy the event loop.
    private static let requestTimeSliceMax = Duration.milliseconds(2)
    private static let requestTimeSliceNanoseconds = requestTimeSliceMax.inMilliseconds * 1_000_000
    /// The maximum frame size at which a request of a `latencySensitive` API starts even if the loop's time slice is
    /// used up.
    private static let priorityFrameMax = 32 << 10
    private static let latencySensitive: Set<ApiKey> = [
        .produce, .fetch, .heartbeat, .consumerGroupHeartbeat, .apiVersions,
    ]

    /// The broker that sends its heartbeats on this connection, if any.
    package var heartbeatSender: BrokerID?
    /// True if the fetches on this connection come from a follower.
    package var isFromFollower = false
    /// True once a Produce, Fetch or ShareFetch request has completed on this connection (see `recordAsClient`).
    private var isRecordedAsClient = false
    package let server: RequestDispatcher
    let connection: any Connection
    /// The pending responses in request order. An element is nil while its request is in flight.
    private var slots: [RequestOutcome?] = []
    private var firstSlot: UInt64 = 0
    /// The total size in bytes of the requests in flight.
    package var inFlightBytes = 0
    /// True while a wide request is in flight (see `wideRequestPartitionsMin`).
    package var hasWideRequestInFlight = false
    /// The total size in bytes of the completed responses that are waiting for earlier responses.
    var waitingBytes = 0
    /// The memory of the responses in the send queue.
    var unread = SendQueueMemoryEstimate()
    /// The bytes that are charged to the `ResponseBudget`.
    var chargedBytes = 0
    var responseMemory = ResponseMemoryState()
    /// True if starting this connection's last requests occupied the event loop for `requestTimeSliceMax` or longer.
    private var isExpensive = false
    private var isReading = true
    /// True while the connection is queued for memory in the node's `RequestBudget`.
    var isWaitingForMemory = false
    /// True if the requests show that the peer is another node. Nil while the peer has sent only ApiVersions and SASL
    /// requests.
    package var isFromNode: Bool? {
        didSet {
            guard let provisionalPool else {
                if oldValue == nil { server.listenerMetrics.activity.connectionEstablished() }
                return
            }
            if isFromNode == true {
                provisionalPool.admitToReserve(self)
            } else {
                provisionalPool.reject(self)
            }
        }
    }
    /// The pool that tracks this connection while it exceeds a connection limit and its peer is not yet verified as a
    /// broker. Nil otherwise.
    weak var provisionalPool: ProvisionalConnections?
    /// The time until which the client is throttled for exceeding its quota.
    private var mutedUntil = Instant.zero
    /// Requests that have been read but not started.
    private var heldFrames: [SharedBytes] = []
    private var isResumeScheduled = false
    /// The large frame that is currently being received, if any.
    var partialFrame: PartialFrame?
    /// The large frame that has been received but not started. It keeps its memory until it starts.
    var completedFrame: PartialFrame?
    var isPartialFrameTimerArmed = false
    package private(set) var isClosed = false
    /// True while the connection starts the last of the requests that it has received.
    private var isStartingLastRequest = false
    /// Fetch requests that are waiting for records.
    private var parkedFetches: [any ParkedFetch] = []
    package var usage = ConnectionUsage()
    /// The client's principal and authentication state.
    package var identity: ClientIdentity
    /// True after authentication has failed. The connection then ignores all further requests.
    private(set) var hasFailedAuthentication = false
    /// True while a SASL token waits for the Kerberos library or for signing keys. Later requests wait for the result.
    var isProcessingToken = false
    /// The GSSAPI exchange in progress, if any.
    var kerberosExchange: (any ExternalSASLExchange<KerberosServerStep>)?
    /// The ID by which share sessions refer to this connection. Nil until the connection opens a share session.
    package var shareConnectionID: UInt64?
    /// The key under which the `ConnectionManager` tracks this connection. Nil if its listener cannot be removed.
    var trackingID: UInt64?

    /// - Parameter identity: The existing identity of a connection that has moved from another event loop.
    init(server: RequestDispatcher, connection: any Connection, _ identity: ClientIdentity? = nil) {
        self.server = server
        self.connection = connection
        let authConfig = server.context.node.authConfig.serverConfig(of: server.listener.name)
        self.identity =
            identity
            ?? ClientIdentity(login: authConfig.map { SASLServerAuthenticator($0.saslSettings) })
        if identity == nil { self.identity.tlsGeneration = server.tlsAcceptance?.generation }
        server.listenerMetrics.connectionOpened()
        if identity == nil, authConfig != nil { awaitAuthentication() }
    }

    var peer: String { connection.peer }

    /// Returns the client's principal, such as `User:ann`. On a SASL listener it is the authenticated user. On other
    /// listeners it derives from the client certificate, if there is one.
    func principal() throws(RequestError) -> Identifier {
        if let known = identity.principal { return known }
        let subject = identity.login == nil ? connection.peerSubject : nil
        guard
            let found = server.context.node.security.principal(
                ofSubject: subject, by: server.listener.name)
        else { throw .unmappedSubject(subject ?? "") }
        identity.principal = found
        return found
    }

    /// The client's host in the format of group descriptions. Cached because every heartbeat needs it.
    package private(set) lazy var displayHost = PeerAddress.displayHost(of: peer)

    package func connected(_ connection: any Connection) {}

    package func received(_ frames: [SharedBytes], on connection: any Connection) {
        partialFrameCompleted()
        startRequests(server.copiesRequests ? frames.map(Self.detachedIfSmall) : frames)
    }

    /// Starts the requests in `frames` until the connection reaches one of its limits, and queues the rest.
    ///
    /// - Parameter isScheduled: True if the `TimeSliceScheduler` is running this call.
    private func startRequests(_ frames: [SharedBytes], isScheduled: Bool = false) {
        let startedAt = connection.loop.clock
        if !isScheduled, server.scheduler.isSliceOver(at: startedAt), !hasPriority(frames) {
            server.metrics.limitReached(.turnTime)
            heldFrames += frames
            return updateFlowControl()
        }
        for (index, frame) in frames.enumerated() where !isClosed {
            guard heldFrames.isEmpty, canStartRequest, index == 0 || !isExpensive,
                hasRequestMemory(for: frame, inFlight: slots.count)
            else {
                heldFrames += frames[index...]
                break
            }
            isStartingLastRequest = index == frames.count - 1
            startRequest(frame)
            isExpensive =
                connection.loop.clock.nanoseconds - startedAt.nanoseconds
                >= Self.requestTimeSliceNanoseconds
        }
        updateFlowControl()
    }

    /// Returns true if the requests in `frames` may start although the loop's time slice is used up.
    private func hasPriority(_ frames: [SharedBytes]) -> Bool {
        guard !isExpensive else { return false }
        return isFromNode == true
            || frames.allSatisfy { frame in
                guard (2...Self.priorityFrameMax).contains(frame.count) else { return false }
                let api = ApiKey(rawValue: frame.integer(at: 0))
                return Self.latencySensitive.contains(api)
                    || server.listener.kind == .controller && !api.canWaitForResponseMemory
            }
    }

    /// True if the limits and the quota of this connection allow another request to start.
    private var canStartRequest: Bool {
        slots.count < Self.inFlightMax && inFlightBytes < Self.inFlightBytesMax
            && !hasWideRequestInFlight
            && connection.unsentByteCount + waitingBytes < Self.unsentMax
            && connection.loop.now >= mutedUntil && !isProcessingToken && hasResponseMemory
    }

    /// True if the `ResponseBudget` allows this connection to start another request. A connection with few requests in
    /// flight and no unread responses may always start one.
    private var hasResponseMemory: Bool {
        if chargedBytes > 0 {
            return chargedBytes < Self.unsentMax && !server.responseBudget.isFull
        }
        return slots.count < ResponseMemoryState.inFlightWhenFullMax || isFromNode == true
            || !server.responseBudget.isFull
    }

    /// Schedules the queued requests to start in a later event loop iteration.
    private func scheduleResume() {
        guard !isResumeScheduled else { return }
        isResumeScheduled = true
        server.scheduler.enqueue(isExpensive: isExpensive) { [weak self] in
            self?.resumeHeldRequests()
        }
    }

    private func resumeHeldRequests() {
        isResumeScheduled = false
        guard !isClosed else { return }
        let frames = heldFrames
        heldFrames = []
        startRequests(frames, isScheduled: true)
    }

    /// Moves the connection to `loop` and restarts the request in `frame` there. Returns false if
    /// the connection has other pending requests, or if its listener can be removed.
    package func move(
        to loop: any EventLoop, with frame: SharedBytes,
        makeServer: @escaping @Sendable () -> RequestDispatcher
    ) -> Bool {
        guard isStartingLastRequest, slots.count == 1, !isClosed, trackingID == nil else {
            return false
        }
        let identity = identity
        let isMoved = connection.move(to: loop, replaying: [frame]) { connection in
            ClientConnection(server: makeServer(), connection: connection, identity)
        }
        guard isMoved else { return false }
        server.connectionManager.clientRefresher.unregister(self)
        isClosed = true
        slots = []
        parkedFetches = []
        self.identity.slot = nil
        releaseResponseMemory()
        server.listenerMetrics.connectionClosed()
        return true
    }

    private func startRequest(_ frame: SharedBytes) {
        guard provisionalPool?.allows(frame, on: self) != false else { return }
        guard identity.login == nil || checkAuthenticationState(frame) else { return }
        let slot = firstSlot + UInt64(slots.count)
        slots.append(nil)
        inFlightBytes += frame.count
        dispatch(frame, slot: slot, reservation: nil)
    }

    /// Passes the request in `slot` to its handler. `reservation` is memory that the request has waited for.
    func dispatch(_ frame: SharedBytes, slot: UInt64, reservation: ResponseReservation?) {
        let origin = RequestContext.Origin.connection(
            LoopBound(self, on: connection.loop), slot: slot)
        do throws(RequestError) {
            try server.begin(frame, from: self, origin: origin, reservation: reservation)
        } catch {
            server.recordRejectedRequest(error, peer: peer, software: identity.software)
            close()
        }
    }

    /// Registers a fetch that may wait for records, so that the fetch completes when the connection closes.
    package func park(_ fetch: any ParkedFetch) {
        parkedFetches.removeAll { $0.isCompleted }
        parkedFetches.append(fetch)
    }

    /// Completes all waiting fetches now. Responses are sent in order, so a waiting fetch would delay later requests.
    package func completeParkedFetches() {
        for fetch in parkedFetches { fetch.interrupt() }
    }

    /// Notifies the health checks when a client sends its first Produce, Fetch or ShareFetch request. Clients send
    /// these requests only to an advertised address, so such a request proves that the address is reachable.
    private func recordAsClient(if header: RequestHeader) {
        let api = header.apiKey
        guard api == .produce || api == .fetch || api == .shareFetch else { return }
        isRecordedAsClient = true
        guard !isFromFollower, server.listener.kind == .broker else { return }
        server.context.node.health.recordClient(header.clientID)
        guard let generation = identity.tlsGeneration,
            header.clientID != NodeHealthData.localConsoleClientID
        else { return }
        server.tlsAcceptance?.recordClient(of: generation)
    }

    /// Returns true if the connection is open and the request in `slot` has not completed.
    func isInFlight(_ slot: UInt64) -> Bool {
        !isClosed && slot >= firstSlot && slots[Int(slot - firstSlot)] == nil
    }

    /// Stores the response to the request in `slot` and sends all responses that are ready.
    func complete(_ outcome: RequestOutcome, for context: RequestContext, slot: UInt64) {
        server.metrics.requestCompleted(
            context.header.apiKey, isFollower: isFromFollower && context.header.apiKey == .fetch,
            latency: connection.loop.clock - context.receivedAt, at: connection.loop.now)
        if !isRecordedAsClient { recordAsClient(if: context.header) }
        if isFromNode != true {
            server.listenerMetrics.activity.requestCompleted(context.header.apiKey)
        }
        guard !isClosed else { return }
        if let quota = context.quota {
            server.metrics.requestQuotas.record(quota, throttleTime: quota.throttleTime)
            mute(for: quota.throttleTime)
        }
        precondition(slot >= firstSlot, "A request was completed twice.")
        let index = Int(slot - firstSlot)
        precondition(slots[index] == nil, "A request was completed twice.")
        slots[index] = outcome
        inFlightBytes -= context.frame.count + context.entryBytes
        if index == 0 { sendReady() } else { waitingBytes += outcome.byteCount }
        updateFlowControl()
    }

    /// Queues output that has no corresponding request, such as a raw SASL token or a close.
    func enqueueOutput(_ outcome: RequestOutcome) {
        guard !isClosed else { return }
        slots.append(outcome)
        if slots.count == 1 { sendReady() } else { waitingBytes += outcome.byteCount }
    }

    /// Stops reading and ignores all remaining frames. Called when authentication fails.
    func stopReading() {
        hasFailedAuthentication = true
        updateFlowControl()
    }

    private func sendReady() {
        var pieces: [OutgoingChunk] = []
        var sent = 0
        var memory = 0
        while sent < slots.count, let outcome = slots[sent] {
            // The first response was never added to `waitingBytes`.
            let size = outcome.byteCount
            if sent > 0 { waitingBytes -= size }
            memory += size
            sent += 1
            switch outcome {
            case .pieces(let more): if pieces.isEmpty { pieces = more } else { pieces += more }
            case .none: break
            case .close:
                if !pieces.isEmpty { connection.send(pieces) }
                close()
                return
            }
        }
        slots.removeFirst(sent)
        firstSlot += UInt64(sent)
        guard !pieces.isEmpty else { return }
        let unsent = connection.unsentByteCount
        unread.update(unsent: unsent)
        connection.send(pieces)
        unread.add(bytes: connection.unsentByteCount - unsent, memory: memory)
    }

    func updateFlowControl() {
        if chargedBytes > 0 || unread.memory + waitingBytes >= server.responseBudget.unchargedMax {
            updateResponseCharge()
        }
        let canStartRequest = canStartRequest
        if heldFrames.isEmpty {
            releaseCompletedFrame()
        } else if canStartRequest,
            hasRequestMemory(for: heldFrames[0], inFlight: slots.count)
                || !waitForMemory(in: requestBudget(for: heldFrames[0]))
        {
            scheduleResume()
        }
        let shouldRead =
            canStartRequest && heldFrames.isEmpty && !hasFailedAuthentication
            && hasMemoryToRead()
        guard shouldRead != isReading, !isClosed else { return }
        isReading = shouldRead
        connection.setReading(shouldRead)
        if !shouldRead { server.metrics.readingPaused() }
    }

    /// Throttles the client: the connection neither reads nor starts requests for `length` (KIP-219).
    package func mute(for length: Duration) {
        guard length > .zero, !isClosed else { return }
        mutedUntil = max(mutedUntil, connection.loop.now + length)
        connection.loop.scheduleTimer(at: mutedUntil) { [weak self] in self?.unmute() }
        updateFlowControl()
    }

    private func unmute() {
        if connection.loop.now >= mutedUntil, !isClosed { updateFlowControl() }
    }

    /// Continues with the queued requests, or with reading, after the connection has waited for request memory.
    func resumeAfterWaitingForMemory() {
        isWaitingForMemory = false
        if heldFrames.isEmpty || isResumeScheduled { return updateFlowControl() }
        let frames = heldFrames
        heldFrames = []
        startRequests(frames)
    }

    package func drained(_ connection: any Connection) { updateFlowControl() }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        slots = []
        connection.close(discarding: false)
    }

    package func processEnded() {
        for fetch in parkedFetches { fetch.processEnded() }
        parkedFetches = []
    }

    package func closed(_ connection: any Connection, _ reason: CloseReason) {
        isClosed = true
        slots = []
        heldFrames = []
        releaseResponseMemory()
        provisionalPool?.remove(self)
        releaseRequestMemory()
        completeParkedFetches()
        parkedFetches = []
        server.listenerMetrics.connectionClosed()
        server.connectionClosed(self, reason)
        if let shareConnectionID { server.dispatcher.shareConnectionClosed(shareConnectionID) }
    }
}

/// The outcome of a request: a response, no response, or a closed connection.
enum RequestOutcome: Sendable {
    /// A complete response frame, including the length prefix.
    case pieces([OutgoingChunk])
    /// No response, as for Produce with acks=0.
    case none
    /// Closes the connection instead of responding.
    case close

    /// The estimated memory in bytes that the response holds.
    var byteCount: Int {
        guard case .pieces(let pieces) = self else { return 0 }
        return SendQueueMemoryEstimate.memory(of: pieces)
    }
}

/// The software name and version that a client reports in ApiVersions (KIP-511).
package struct ClientSoftware: Equatable, Sendable {
    package let name: String
    package let version: String

    package init(name: String, version: String) {
        self.name = name
        self.version = version
    }
    static let unknown = ClientSoftware(name: "unknown", version: "unknown")
}
