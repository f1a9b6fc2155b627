internal import Bytes
internal import Model
internal import Ports
internal import Security
internal import Wire

/// A client's connection: frames become exchanges, and answers leave in the order of the requests.
///
/// Requests of one connection are worked on at the same time; only the answers are held back until those
/// before them have left (`protocol.md` §2). Partitions see the requests in order, because work posted to a
/// loop keeps its order.
///
/// Back-pressure: with `inFlightMax` requests or `inFlightBytesMax` bytes of them unanswered, or `unsentMax`
/// bytes not taken by the peer, the connection begins and reads nothing more until all are below their limits
/// again. So it reads nothing while the node's `RequestBudget` is spent, unless it is another node's. What comes in
/// one read may be thousands of requests: after `turnMax` others have theirs.
///
/// Unread responses are charged to the node's `ResponseBudget`. Requests that arrive when the loop has used up its time
/// slice wait in the `TurnScheduler`.
final class ClientConnection: ConnectionHandler {
    /// Requests of one connection worked on at once.
    static let inFlightMax = 256
    /// Bytes of requests of one connection worked on at once; the one that crosses the limit is still taken.
    static let inFlightBytesMax = 32 << 20
    /// Answer bytes waiting for the peer.
    static let unsentMax = 16 << 20

    /// How long the requests of one read may keep the loop.
    private static let turnMax = Duration.milliseconds(2)
    private static let turnNanoseconds = turnMax.inMilliseconds * 1_000_000
    /// The size up to which a request of `latencySensitive` starts even if the loop's time slice is used up.
    private static let promptFrameMax = 32 << 10
    private static let latencySensitive: Set<ApiKey> = [
        .produce, .fetch, .heartbeat, .consumerGroupHeartbeat, .apiVersions,
    ]

    /// The broker whose heartbeats come by this connection.
    var heartbeatOf: BrokerID?
    /// Whether its fetches are a follower's.
    var isFollowers = false
    let server: RequestServer
    let connection: any Connection
    /// Answers by order of request; nil while not there yet.
    private var slots: [Answer?] = []
    private var firstSlot: UInt64 = 0
    /// Bytes of the requests begun and not answered.
    var inFlightBytes = 0
    /// Bytes of answers that wait for those before them.
    var waitingBytes = 0
    /// The memory of the responses in the send queue.
    var unread = UnreadResponses()
    /// The bytes that are charged to the `ResponseBudget`.
    var chargedBytes = 0
    var responseMemory = ResponseMemory()
    /// Whether the last requests took `turnMax` or longer to start.
    private var isExpensive = false
    private var isReading = true
    /// In line for room in the node's budget.
    private var isInLine = false
    /// Whether it is another node's, as its requests tell; nil until more has come than the question with which nodes
    /// begin.
    var isNodes: Bool? {
        didSet {
            guard let provisionalPool else { return }
            if isNodes == true {
                provisionalPool.remove(self)
            } else {
                provisionalPool.reject(self)
            }
        }
    }
    /// Set while the connection exceeds a limit and has not yet proven to be a broker's.
    weak var provisionalPool: ProvisionalConnections?
    /// The client has used up its quota until then.
    private var mutedUntil = Instant.zero
    /// Requests that have been read and not begun.
    private var held: [SharedBytes] = []
    private var isGoingOn = false
    /// The large frame that is on its way.
    var arrival: Arrival?
    var isWatchingArrivals = false
    private(set) var isClosed = false
    /// The request being begun is the last of those that have come.
    private var isBeginningLast = false
    /// Fetches that wait for records.
    private var parkedFetches: [any ParkedFetch] = []
    /// First batches of producers that came by this connection.
    var firstBatches = FirstBatches()
    var usage = ConnectionUsage()
    /// Who the client is.
    var identity: ClientIdentity
    /// Its login was refused: nothing more is heard.
    private(set) var isRefused = false
    /// The name under which share sessions know this connection, once it has carried one.
    var shareConnection: UInt64?

    /// - Parameter identity: of a connection that has come from another loop.
    init(server: RequestServer, connection: any Connection, _ identity: ClientIdentity? = nil) {
        self.server = server
        self.connection = connection
        let door = server.shard.node.logins.door(of: server.listener.name)
        self.identity = identity ?? ClientIdentity(login: door.map { ServerLogin($0.terms) })
        server.connections.connectionOpened()
        if identity == nil, door != nil { awaitLogin() }
    }

    var peer: String { connection.peer }

    /// Who asks, as `User:ann`: who has logged in, or, where nobody does, whom the certificate names, if there is one.
    func principal() throws(RequestError) -> Identifier {
        if let known = identity.principal { return known }
        let subject = identity.login == nil ? connection.peerSubject : nil
        guard
            let found = server.shard.node.security.principal(
                ofSubject: subject, by: server.listener.name)
        else { throw .namelessSubject(subject ?? "") }
        identity.principal = found
        return found
    }

    /// The client's address as groups show it. Every heartbeat asks for it.
    private(set) lazy var shownHost = PeerAddress.shownHost(of: peer)

    func connected(_ connection: any Connection) {}

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        arrivalEnded()
        take(frames)
    }

    /// Starts requests until a limit is reached, and holds the rest.
    ///
    /// - Parameter isScheduled: True if the `TurnScheduler` has already given this connection its turn.
    private func take(_ frames: [SharedBytes], isScheduled: Bool = false) {
        let began = connection.loop.clock
        if !isScheduled, server.turns.isSliceOver(at: began), !isPrompt(frames) {
            server.metrics.limitReached(.turnTime)
            held += frames
            return regulate()
        }
        for (index, frame) in frames.enumerated() where !isClosed {
            guard held.isEmpty, mayBegin, index == 0 || !isExpensive else {
                held += frames[index...]
                break
            }
            isBeginningLast = index == frames.count - 1
            begin(frame)
            isExpensive =
                connection.loop.clock.nanoseconds - began.nanoseconds >= Self.turnNanoseconds
        }
        regulate()
    }

    /// Whether `frames` may start although the loop's time slice is used up.
    private func isPrompt(_ frames: [SharedBytes]) -> Bool {
        guard !isExpensive else { return false }
        return isNodes == true
            || frames.allSatisfy { frame in
                guard (2...Self.promptFrameMax).contains(frame.count) else { return false }
                let api = ApiKey(rawValue: frame.integer(at: 0))
                return Self.latencySensitive.contains(api)
                    || server.listener.kind == .controller && !api.canWaitForResponseMemory
            }
    }

    /// Whether another request may begin, as far as this connection's own are concerned.
    private var mayBegin: Bool {
        slots.count < Self.inFlightMax && inFlightBytes < Self.inFlightBytesMax
            && connection.unsentByteCount + waitingBytes < Self.unsentMax
            && connection.loop.now >= mutedUntil && hasResponseMemory
    }

    /// Whether the memory for responses allows another request. A connection with few requests in flight and no
    /// unread responses always proceeds.
    private var hasResponseMemory: Bool {
        if chargedBytes > 0 { return chargedBytes < Self.unsentMax && !server.responses.isFull }
        return slots.count < ResponseMemory.inFlightWhenFullMax || isNodes == true
            || !server.responses.isFull
    }

    /// Begins what has been read, in a turn of its own.
    private func goOnSoon() {
        guard !isGoingOn else { return }
        isGoingOn = true
        server.turns.enqueue(isExpensive: isExpensive) { [weak self] in self?.goOn() }
    }

    private func goOn() {
        isGoingOn = false
        guard !isClosed else { return }
        let frames = held
        held = []
        take(frames, isScheduled: true)
    }

    /// Has the connection live on the loop of `shard`, where its one request is begun anew. False if it has others.
    func move(to shard: LoopBound<Shard>, with frame: SharedBytes) -> Bool {
        guard isBeginningLast, slots.count == 1, !isClosed else { return false }
        let (listener, table, identity) = (server.listener, server.table, identity)
        let isMoved = connection.move(to: shard.loop, hearing: [frame]) { connection in
            let server = RequestServer(listener: listener, shard: shard.take(), table: table)
            return ClientConnection(server: server, connection: connection, identity)
        }
        guard isMoved else { return false }
        server.shard.clientRefresher.unregister(self)
        isClosed = true
        slots = []
        parkedFetches = []
        releaseResponseMemory()
        server.connections.connectionClosed()
        return true
    }

    private func begin(_ frame: SharedBytes) {
        guard provisionalPool?.allows(frame, on: self) != false else { return }
        guard identity.login == nil || admits(frame) else { return }
        let slot = firstSlot + UInt64(slots.count)
        slots.append(nil)
        inFlightBytes += frame.count
        dispatch(frame, slot: slot, reservation: nil)
    }

    /// Passes the request in `slot` to its handler. `reservation` is memory that the request has waited for.
    func dispatch(_ frame: SharedBytes, slot: UInt64, reservation: ResponseReservation?) {
        let origin = Exchange.Origin.connection(LoopBound(self, on: connection.loop), slot: slot)
        do throws(RequestError) {
            try server.begin(frame, from: self, origin: origin, reservation: reservation)
        } catch {
            server.refused(error, peer: peer)
            close()
        }
    }

    /// Keeps a fetch that may wait, so that it ends with the connection.
    func park(_ fetch: any ParkedFetch) {
        parkedFetches.removeAll { $0.isAnswered }
        parkedFetches.append(fetch)
    }

    /// Answers the fetches that wait for records now: the answer to what came behind them may not pass them.
    func makeWay() {
        for fetch in parkedFetches { fetch.interrupt() }
    }

    /// The answer to the request in `slot`.
    func answer(_ answer: Answer, to exchange: Exchange, slot: UInt64) {
        server.metrics.requestAnswered(
            exchange.header.apiKey, isFollower: isFollowers && exchange.header.apiKey == .fetch,
            took: connection.loop.clock - exchange.receivedAt, at: connection.loop.now)
        guard !isClosed else { return }
        precondition(slot >= firstSlot, "a request is answered once")
        let index = Int(slot - firstSlot)
        precondition(slots[index] == nil, "a request is answered once")
        slots[index] = answer
        inFlightBytes -= exchange.frame.count + exchange.entryBytes
        if index == 0 { sendReady() } else { waitingBytes += answer.byteCount }
        regulate()
    }

    /// An answer to what was no request.
    func place(_ answer: Answer) {
        guard !isClosed else { return }
        slots.append(answer)
        if slots.count == 1 { sendReady() } else { waitingBytes += answer.byteCount }
    }

    /// Nothing that has come or will come is a request any more.
    func stopHearing() {
        isRefused = true
        regulate()
    }

    private func sendReady() {
        var pieces: [OutgoingPiece] = []
        var sent = 0
        var memory = 0
        while sent < slots.count, let answer = slots[sent] {
            // The first has not waited.
            let size = answer.byteCount
            if sent > 0 { waitingBytes -= size }
            memory += size
            sent += 1
            switch answer {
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

    func regulate() {
        if chargedBytes > 0 || unread.memory + waitingBytes >= ResponseBudget.smallMax {
            updateResponseCharge()
        }
        let mayBegin = mayBegin
        if mayBegin, !held.isEmpty { goOnSoon() }
        let shouldRead =
            mayBegin && held.isEmpty && !isRefused && arrival?.isCounted != false && hasRoom()
        guard shouldRead != isReading, !isClosed else { return }
        isReading = shouldRead
        connection.setReading(shouldRead)
        if !shouldRead { server.metrics.readingPaused() }
    }

    /// Reads nothing from the client for so long, and begins nothing that it has sent (KIP-219).
    func mute(for length: Duration) {
        guard length > .zero, !isClosed else { return }
        mutedUntil = max(mutedUntil, connection.loop.now + length)
        connection.loop.arm(at: mutedUntil) { [weak self] in self?.unmute() }
        regulate()
    }

    private func unmute() {
        if connection.loop.now >= mutedUntil, !isClosed { regulate() }
    }

    /// Whether the node has room for more requests; if not, the connection stands in line for it.
    private func hasRoom() -> Bool {
        guard !isInLine else { return false }
        guard !mayBeNodes, let budget = server.budget, budget.isFull else { return true }
        let bound = LoopBound(self, on: connection.loop)
        isInLine = budget.standInLine { bound.post { $0.letIn(by: budget) } }
        return !isInLine
    }

    /// Other nodes are always read.
    var mayBeNodes: Bool { isNodes ?? (identity.software.name == PeerVersions.softwareName) }

    private func letIn(by budget: RequestBudget) {
        isInLine = false
        regulate()
        // Posted behind the read that this may have begun.
        connection.loop.post { budget.letNextIn() }
    }

    func drained(_ connection: any Connection) { regulate() }

    func close() {
        guard !isClosed else { return }
        isClosed = true
        slots = []
        connection.close(discarding: false)
    }

    func processEnded() {
        for fetch in parkedFetches { fetch.processEnded() }
        parkedFetches = []
    }

    func closed(_ connection: any Connection, _ reason: CloseReason) {
        isClosed = true
        slots = []
        held = []
        releaseResponseMemory()
        provisionalPool?.remove(self)
        arrivalEnded()
        makeWay()
        parkedFetches = []
        server.connections.connectionClosed()
        server.connectionClosed(self, reason)
        if let shareConnection { server.shard.shareConnectionClosed(shareConnection) }
    }
}

/// A fetch that may wait for records.
protocol ParkedFetch: AnyObject {
    /// Whether the client has its answer.
    var isAnswered: Bool { get }
    /// Answers now, with what there is: the client has sent another request behind it, or is gone.
    func interrupt()
    /// The process has ended, in a world that goes on: what would wake this fetch leads back to it.
    func processEnded()
}

/// What becomes of a request.
enum Answer: Sendable {
    /// A whole frame, length included.
    case pieces([OutgoingPiece])
    /// No answer at all: Produce with acks=0.
    case none
    /// Close the connection instead.
    case close

    /// Bytes of memory that it holds.
    var byteCount: Int {
        guard case .pieces(let pieces) = self else { return 0 }
        return UnreadResponses.memory(of: pieces)
    }
}

/// Name and version a client gives of itself (KIP-511).
struct ClientSoftware: Equatable, Sendable {
    let name: String
    let version: String
    static let unknown = ClientSoftware(name: "unknown", version: "unknown")
}
