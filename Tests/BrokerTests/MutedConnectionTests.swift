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
    private final class Line: Connection {
        let loop: any Loop
        let peer = "10.0.0.7:4711"
        let unsentByteCount = 0
        private(set) var isReading = true
        private(set) var answerCount = 0
        init(_ loop: any Loop) { self.loop = loop }
        func send(_ pieces: [OutgoingPiece]) { answerCount += 1 }
        func setReading(_ isReading: Bool) { self.isReading = isReading }
        func close(discarding: Bool) {}
    }

    @Test func `a muted connection is not read and its buffered requests wait for the throttle`()
        throws
    {
        let loop = ManualLoop()
        let shard = Shard(
            index: 0, loop: loop, node: try Node(on: loop),
            storage: BrokerStorage(directories: []))
        let server = RequestServer(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker), shard: shard,
            table: .served)
        let line = Line(loop)
        let connection = ClientConnection(server: server, connection: line)
        let question = try encodeRequest(
            ApiVersionsRequest(), version: 0, correlationID: 1, clientID: "test"
        ).suffix(from: 4)

        connection.received([question], on: line)
        #expect(line.answerCount == 1)
        connection.mute(for: .seconds(2))
        connection.received([question, question], on: line)
        loop.pass(.milliseconds(1_999))
        #expect(line.answerCount == 1)
        #expect(!line.isReading)
        loop.pass(.milliseconds(1))
        #expect(line.answerCount == 3)
        #expect(line.isReading)
    }
}
