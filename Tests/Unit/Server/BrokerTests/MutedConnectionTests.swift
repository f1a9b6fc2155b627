import Bytes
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

@Suite("Throttled connections")
struct MutedConnectionTests {
    private final class FakeConnection: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var isReading = true
        private(set) var responseCount = 0
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) { responseCount += 1 }
        func setReading(_ isReading: Bool) { self.isReading = isReading }
        func close(discarding: Bool) {}
    }

    @Test
    func
        `a throttled connection is not read, and its buffered requests wait until the throttle ends`()
        throws
    {
        let loop = ManualLoop()
        let shard = Shard(
            index: 0, loop: loop, node: try Node(on: loop),
            storage: BrokerStorage(directories: []))
        let server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .supported)
        let transport = FakeConnection(loop)
        let connection = ClientConnection(server: server, connection: transport)
        let request = try encodeRequest(
            ApiVersionsRequest(), version: 0, correlationID: 1, clientID: "test"
        ).suffix(from: 4)

        connection.received([request], on: transport)
        #expect(transport.responseCount == 1)
        connection.mute(for: .seconds(2))
        connection.received([request, request], on: transport)
        loop.advance(.milliseconds(1_999))
        #expect(transport.responseCount == 1)
        #expect(!transport.isReading)
        loop.advance(.milliseconds(1))
        #expect(transport.responseCount == 3)
        #expect(transport.isReading)
    }
}
