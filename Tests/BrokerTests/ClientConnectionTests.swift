import Bytes
import Model
import Ports
import Security
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import LogManager
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

@Suite("Connections when the request memory budget is exhausted")
struct ClientConnectionTests {
    private final class Line: Connection {
        let loop: any Loop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var isReading = true
        init(_ loop: any Loop) { self.loop = loop }
        func send(_ pieces: [OutgoingPiece]) {}
        func setReading(_ isReading: Bool) { self.isReading = isReading }
        func close(discarding: Bool) {}
    }

    private static func frame(_ request: some RequestMessage, _ version: Int16) -> SharedBytes {
        do {
            return try encodeRequest(request, version: version, correlationID: 1, clientID: "test")
                .suffix(from: 4)
        } catch {
            preconditionFailure("\(error)")
        }
    }

    private static let clientsQuestion = frame(ApiVersionsRequest(), 0)
    private static let question = frame(PeerVersions.question, PeerVersions.newestQuestion)
    private static let consumersFetch = frame(FetchRequest(), 12)
    private static let followersFetch: SharedBytes = {
        var fetch = FetchRequest()
        fetch.replicaID = 2
        return frame(fetch, 12)
    }()

    /// Delivers `frames` one at a time with the request budget exhausted, and returns whether the broker still reads
    /// from the connection.
    private func isRead(after frames: [SharedBytes], _ rules: Authorizer? = nil) throws -> Bool {
        let loop = ManualLoop()
        let node = try Node(on: loop)
        node.requestBudget.take(node.requestBudget.limit)
        let shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: []))
        shard.context.authorizer = rules
        let server = RequestServer(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .served)
        let line = Line(loop)
        let connection = ClientConnection(server: server, connection: line)
        for frame in frames where line.isReading { connection.received([frame], on: line) }
        return line.isReading
    }

    @Test(
        arguments: [
            followersFetch, frame(AddPartitionsToTxnRequest(), 5),
            frame(WriteTxnMarkersRequest(), 1),
        ])
    func `an inter-broker connection is still read when request memory is exhausted`(
        request: SharedBytes
    ) throws {
        #expect(try isRead(after: [Self.question, request, Self.consumersFetch]))
    }

    @Test func `a client connection is not read when request memory is exhausted`() throws {
        #expect(try !isRead(after: [Self.clientsQuestion]))
        #expect(try isRead(after: [Self.question, Self.question]))
        #expect(try !isRead(after: [Self.question, Self.consumersFetch]))
        #expect(try !isRead(after: [Self.consumersFetch]))
    }

    @Test func `a connection without ClusterAction is not read when request memory is exhausted`()
        throws
    {
        let rule = AccessRule(
            .deny, "User:ANONYMOUS", .clusterAction, on: .cluster, AccessResourceKind.clusterName)
        #expect(
            try !isRead(
                after: [Self.question, Self.followersFetch],
                Authorizer(.init(superUsers: [], allowsWhatNoRuleNames: true), [rule])))
    }
}

@Suite("Connection backpressure")
struct BusyConnectionTests {
    private final class Line: Connection {
        let loop: any Loop
        let peer = "10.0.0.7:4711"
        var unsentByteCount = 0
        /// The number of bytes that each response adds to `unsentByteCount`.
        var unsentEach = 0
        private(set) var isReading = true
        private(set) var isClosed = false
        private(set) var answerCount = 0
        init(_ loop: any Loop) { self.loop = loop }
        func send(_ pieces: [OutgoingPiece]) {
            answerCount += 1
            unsentByteCount += unsentEach
        }
        func setReading(_ isReading: Bool) { self.isReading = isReading }
        func close(discarding: Bool) { isClosed = true }
    }

    private let loop = ManualLoop()
    private let node: Node
    private let shard: Shard
    private let server: RequestServer

    init() throws {
        node = try Node(on: loop)
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: []))
        server = RequestServer(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .served)
    }

    private func connect() -> (Line, ClientConnection) {
        let line = Line(loop)
        return (line, ClientConnection(server: server, connection: line))
    }

    @Test func `request processing pauses while too many response bytes are unsent`() throws {
        let (line, connection) = connect()
        line.unsentEach = ClientConnection.unsentMax / 2
        let question = try encodeRequest(
            ApiVersionsRequest(), version: 0, correlationID: 1, clientID: "test"
        ).suffix(from: 4)
        connection.received(Array(repeating: question, count: 10), on: line)
        #expect(line.answerCount == 2)
        #expect(!line.isReading)
        line.unsentByteCount = 0
        connection.drained(line)
        #expect(line.answerCount == 4)
        (line.unsentEach, line.unsentByteCount) = (0, 0)
        connection.drained(line)
        #expect(line.answerCount == 10)
        #expect(line.isReading)
    }

    /// Without this limit, a few unauthenticated clients that never finish their frames could exhaust the node's
    /// memory.
    @Test func `a large frame is not read while other partial frames use up the memory budget`() {
        let budget = node.arrivalBudget
        let (first, holder) = connect()
        holder.began(frameOf: budget.limit, on: first)
        #expect(first.isReading)
        let (second, waiter) = connect()
        waiter.began(frameOf: 100_000, on: second)
        #expect(!second.isReading)
        holder.received([], on: first)
        #expect(second.isReading)
        #expect(budget.used == 100_000)
        waiter.closed(second, .closedByPeer)
        #expect(budget.used == 0)
    }

    @Test func `a connection is closed if its partial frame blocks other connections too long`() {
        let (first, holder) = connect()
        holder.began(frameOf: node.arrivalBudget.limit, on: first)
        let (second, waiter) = connect()
        waiter.began(frameOf: 100_000, on: second)
        loop.pass(Arrival.patience - .seconds(1))
        #expect(!first.isClosed)
        loop.pass(.seconds(10))
        #expect(first.isClosed)
        holder.closed(first, .closedLocally)
        #expect(second.isReading)
        #expect(!second.isClosed)
    }

    @Test func `a node's software name exempts only small frames from the memory budget`() {
        let (line, connection) = connect()
        connection.identity.software = ClientSoftware(name: PeerVersions.softwareName, version: "1")
        connection.began(frameOf: Arrival.unprovenMax, on: line)
        #expect(node.arrivalBudget.used == 0)
        connection.received([], on: line)
        connection.began(frameOf: Arrival.unprovenMax + 1, on: line)
        #expect(node.arrivalBudget.used == Arrival.unprovenMax + 1)
    }

    @Test func `a controller listener charges only large frames to its memory budget`() {
        let controller = RequestServer(
            listener: ListenerContext(name: "CONTROLLER", kind: .controller), shard: shard,
            table: .served)
        let line = Line(loop)
        let connection = ClientConnection(server: controller, connection: line)
        connection.began(frameOf: Arrival.unprovenMax, on: line)
        #expect(node.controllerArrivalBudget.used == 0)
        connection.received([], on: line)
        connection.began(frameOf: Arrival.unprovenMax + 1, on: line)
        #expect(node.controllerArrivalBudget.used == Arrival.unprovenMax + 1)
        #expect(node.arrivalBudget.used == 0)
    }
}
