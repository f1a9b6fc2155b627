import Bytes
import Metadata
import Model
import Ports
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
    private final class FakeConnection: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var isReading = true
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) {}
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

    private static let clientApiVersions = frame(ApiVersionsRequest(), 0)
    private static let nodeApiVersions = frame(
        PeerAPIVersions.apiVersionsRequest, PeerAPIVersions.latestRequestVersion)
    private static let consumerFetch = frame(FetchRequest(), 12)
    private static let followerFetch: SharedBytes = {
        var fetch = FetchRequest()
        fetch.replicaID = 2
        return frame(fetch, 12)
    }()

    /// Delivers `frames` one at a time with the request budget exhausted, and returns whether the broker still reads
    /// from the connection.
    private func isRead(after frames: [SharedBytes], _ rules: Authorizer? = nil) throws -> Bool {
        let loop = ManualLoop()
        let node = try Node(on: loop)
        node.requestBudget.acquire(node.requestBudget.limit)
        let shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: []))
        shard.context.authorizer = rules
        let server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .supported)
        let transport = FakeConnection(loop)
        let connection = ClientConnection(server: server, connection: transport)
        for frame in frames where transport.isReading {
            connection.received([frame], on: transport)
        }
        return transport.isReading
    }

    @Test(
        arguments: [
            followerFetch, frame(AddPartitionsToTxnRequest(), 5),
            frame(WriteTxnMarkersRequest(), 1),
        ])
    func `an inter-broker connection is still read when request memory is exhausted`(
        request: SharedBytes
    ) throws {
        #expect(try isRead(after: [Self.nodeApiVersions, request, Self.consumerFetch]))
    }

    @Test func `a client connection is not read when request memory is exhausted`() throws {
        #expect(try !isRead(after: [Self.clientApiVersions]))
        #expect(try isRead(after: [Self.nodeApiVersions, Self.nodeApiVersions]))
        #expect(try !isRead(after: [Self.nodeApiVersions, Self.consumerFetch]))
        #expect(try !isRead(after: [Self.consumerFetch]))
    }

    @Test
    func `a connection without the ClusterAction ACL is not read when request memory is exhausted`()
        throws
    {
        let rule = AclBinding(
            .deny, "User:ANONYMOUS", .clusterAction, on: .cluster, AclResourceType.clusterName)
        #expect(
            try !isRead(
                after: [Self.nodeApiVersions, Self.followerFetch],
                Authorizer(.init(superUsers: [], allowsEveryoneIfNoAclFound: true), [rule])))
    }
}

@Suite("Connection backpressure")
struct ConnectionBackpressureTests {
    private final class FakeConnection: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        var unsentByteCount = 0
        /// The number of bytes that each response adds to `unsentByteCount`.
        var unsentEach = 0
        private(set) var isReading = true
        private(set) var isClosed = false
        private(set) var responseCount = 0
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) {
            responseCount += 1
            unsentByteCount += unsentEach
        }
        func setReading(_ isReading: Bool) { self.isReading = isReading }
        func close(discarding: Bool) { isClosed = true }
    }

    private let loop = ManualLoop()
    private let node: Node
    private let shard: Shard
    private let server: RequestDispatcher

    init() throws {
        node = try Node(on: loop)
        shard = Shard(
            index: 0, loop: loop, node: node, storage: BrokerStorage(directories: []))
        server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .supported)
    }

    private func connect() -> (FakeConnection, ClientConnection) {
        let transport = FakeConnection(loop)
        return (transport, ClientConnection(server: server, connection: transport))
    }

    @Test func `request processing pauses while too many response bytes are unsent`() throws {
        let (transport, connection) = connect()
        transport.unsentEach = ClientConnection.unsentMax / 2
        let request = try encodeRequest(
            ApiVersionsRequest(), version: 0, correlationID: 1, clientID: "test"
        ).suffix(from: 4)
        connection.received(Array(repeating: request, count: 10), on: transport)
        #expect(transport.responseCount == 2)
        #expect(!transport.isReading)
        transport.unsentByteCount = 0
        connection.drained(transport)
        #expect(transport.responseCount == 4)
        (transport.unsentEach, transport.unsentByteCount) = (0, 0)
        connection.drained(transport)
        #expect(transport.responseCount == 10)
        #expect(transport.isReading)
    }

    @Test(arguments: [false, true])
    func `a large request waits until its budget has memory, also if it comes from another node`(
        isFromNode: Bool
    ) throws {
        let (transport, connection) = connect()
        connection.isFromNode = isFromNode
        let budget = isFromNode ? node.peerReserve(isVerified: false).requests : node.requestBudget
        budget.acquire(budget.limit)
        let request = try encodeRequest(
            ApiVersionsRequest(), version: 0, correlationID: 1,
            clientID: Identifier(
                String(repeating: "x", count: ClientConnection.smallRequestBytesMax))
        ).suffix(from: 4)
        connection.received([request], on: transport)
        #expect(transport.responseCount == 0 && !transport.isReading)
        budget.release(budget.limit)
        #expect(transport.responseCount == 1 && transport.isReading)
    }

    /// Without a memory budget for partial frames, a few unauthenticated clients that never finish sending a request
    /// could exhaust the node's memory.
    @Test
    func `a large request is not read while partly received requests use up the memory budget`() {
        let budget = node.partialFrameBudget
        let (first, holder) = connect()
        holder.frameStarted(frameOf: budget.limit, on: first)
        #expect(first.isReading)
        let (second, waiter) = connect()
        waiter.frameStarted(frameOf: 100_000, on: second)
        #expect(!second.isReading)
        holder.received([], on: first)
        #expect(second.isReading)
        #expect(budget.used == 100_000)
        waiter.closed(second, .closedByPeer)
        #expect(budget.used == 0)
    }

    @Test
    func `a connection is closed if its partly received request blocks other connections too long`()
    {
        let (first, holder) = connect()
        holder.frameStarted(frameOf: node.partialFrameBudget.limit, on: first)
        let (second, waiter) = connect()
        waiter.frameStarted(frameOf: 100_000, on: second)
        loop.advance(PartialFrame.timeout - .seconds(1))
        #expect(!first.isClosed)
        loop.advance(.seconds(10))
        #expect(first.isClosed)
        holder.closed(first, .closedLocally)
        #expect(second.isReading)
        #expect(!second.isClosed)
    }

    @Test
    func
        `a client that claims to be a cluster node uses the peers' reserve only for small requests`()
    {
        let (transport, connection) = connect()
        connection.identity.software = ClientSoftware(
            name: PeerAPIVersions.softwareName, version: "1")
        connection.frameStarted(frameOf: PartialFrame.unverifiedPeerBytesMax, on: transport)
        #expect(node.partialFrameBudget.used == 0)
        #expect(
            node.peerReserve(isVerified: false).partialFrames.used
                == PartialFrame.unverifiedPeerBytesMax)
        connection.received([], on: transport)
        connection.frameStarted(frameOf: PartialFrame.unverifiedPeerBytesMax + 1, on: transport)
        #expect(node.partialFrameBudget.used == PartialFrame.unverifiedPeerBytesMax + 1)
    }

    @Test func `a controller listener counts only large requests against its memory budget`() {
        let controller = RequestDispatcher(
            listener: ListenerContext(name: "CONTROLLER", kind: .controller), shard: shard,
            table: .supported)
        let transport = FakeConnection(loop)
        let connection = ClientConnection(server: controller, connection: transport)
        connection.frameStarted(frameOf: PartialFrame.unverifiedPeerBytesMax, on: transport)
        #expect(node.controllerPartialFrameBudget.used == 0)
        connection.received([], on: transport)
        connection.frameStarted(frameOf: PartialFrame.unverifiedPeerBytesMax + 1, on: transport)
        #expect(node.controllerPartialFrameBudget.used == PartialFrame.unverifiedPeerBytesMax + 1)
        #expect(node.partialFrameBudget.used == 0)
    }
}
