import Bytes
import Model
import Ports
import TestSupport
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import LogManager
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

@Suite("Connections over the limit")
struct ProvisionalConnectionsTests {
    private final class Socket: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) {}
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) {}
    }

    private let loop = VirtualLoop()
    private let server: RequestDispatcher
    /// The connections that were provisionally accepted above the connection limit. These tests allow at most two.
    private let pool: ProvisionalConnections

    init() throws {
        let shard = Shard(
            index: 0, loop: loop, node: try Node(on: loop), storage: BrokerStorage(directories: []))
        server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .supported)
        pool = ProvisionalConnections(loop: loop, descriptorLimit: 128, loopCount: 1)
    }

    private func connect(as clientID: String? = nil) throws -> ClientConnection {
        try #require(pool.reserveSlot())
        let connection = ClientConnection(server: server, connection: Socket(loop))
        pool.add(connection, reason: .connectionLimit, isEncrypted: false)
        if let clientID { try send(ApiVersionsRequest(), 0, on: connection, as: clientID) }
        return connection
    }

    private func send(
        _ request: some RequestMessage, _ version: Int16, on connection: ClientConnection,
        as clientID: String = "broker-2"
    ) throws {
        let frame = try encodeRequest(
            request, version: version, correlationID: 1, clientID: Identifier(clientID))
        connection.received([frame.suffix(from: 4)], on: connection.connection)
    }

    @Test func `a client over the connection limit is rejected at its first request`() throws {
        #expect(try connect(as: "producer-1").isClosed)
        let impostor = try connect(as: "broker-2")
        #expect(!impostor.isClosed)
        try send(MetadataRequest(), 4, on: impostor)
        #expect(impostor.isClosed)
    }

    @Test
    func
        `a connection over the connection limit times out unless it sends an inter-broker request`()
        throws
    {
        let (follower, announced) = (try connect(as: "broker-2"), try connect(as: "broker-3"))
        var fetch = FetchRequest()
        fetch.replicaID = 2
        try send(fetch, 12, on: follower)
        let silent = try connect()
        loop.run(ProvisionalConnections.gracePeriod * 2)
        #expect(silent.isClosed && !announced.isClosed)
        loop.run(ProvisionalConnections.timeout)
        #expect(announced.isClosed && !follower.isClosed)
    }

    @Test func `a connection flood evicts idle connections but not one identified as a broker`()
        throws
    {
        let broker = try connect(as: "broker-2")
        let flood = try (0..<5).map { _ in try connect() }
        #expect(flood.map(\.isClosed) == [true, true, true, true, false])
        #expect(!broker.isClosed)
        _ = try connect(as: "broker-3")
        #expect(!pool.reserveSlot())
    }
}
