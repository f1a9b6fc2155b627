import Bytes
import Model
import Ports
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ServerCore

@Suite("PeerConnection")
struct PeerConnectionTests {
    /// A fake peer that advertises the configured API versions and records the requests that it receives.
    private final class Server {
        var offered: [(ApiKey, ClosedRange<Int16>)]
        var apiVersionsMax: Int16 = 4
        var identity: NodeIdentity?
        private(set) var receivedRequests: [String] = []

        init(_ offered: [(ApiKey, ClosedRange<Int16>)]) { self.offered = offered }

        func handle(_ frame: SharedBytes, _ reply: (SharedBytes) -> Void) {
            do {
                var reader = ByteReader(frame)
                let header = try RequestHeader(request: &reader)
                let version = header.requestApiVersion
                receivedRequests.append("\(header.apiKey) v\(version)")
                if header.apiKey == .apiVersions {
                    reply(try versions(version, header.correlationID))
                } else {
                    reply(
                        try encodeResponse(
                            AllocateProducerIdsResponse(), version: version,
                            correlationID: header.correlationID))
                }
            } catch { Issue.record(error) }
        }

        private func versions(_ version: Int16, _ correlationID: Int32) throws -> SharedBytes {
            var response = ApiVersionsResponse()
            response.apiKeys = (offered + [(.apiVersions, 0...apiVersionsMax)]).map { key, range in
                var entry = ApiVersionsResponse.ApiVersion()
                entry.apiKey = key.rawValue
                entry.minVersion = range.lowerBound
                entry.maxVersion = range.upperBound
                return entry
            }
            response.responder = identity?.field
            guard version <= apiVersionsMax else {
                response.errorCode = .unsupportedVersion
                return try encodeResponse(response, version: 0, correlationID: correlationID)
            }
            return try encodeResponse(response, version: version, correlationID: correlationID)
        }
    }

    private let loop = VirtualLoop()
    private let network: VirtualNetwork
    private let server: Server
    private let connection: PeerConnection

    init() {
        network = VirtualNetwork(loop)
        let server = Server([(.allocateProducerIds, 0...0), (.fetch, 4...18)])
        self.server = server
        network.servers[9092] = { frame, reply in server.handle(frame, reply) }
        connection = PeerConnection(
            host: "localhost", port: 9092, clientID: "test", loop: loop, transport: network,
            security: PeerSecurity(clusterID: "ours").withExpectedNodeID(BrokerID(2)))
    }

    private func send<Request: RequestMessage>(
        _ request: Request, _ versions: ClosedRange<Int16>
    ) -> PeerError? {
        var outcome: Result<Request.Response, PeerError>?
        connection.send(request, versions: versions, timeout: .seconds(1)) { outcome = $0 }
        loop.run(.seconds(2)) { outcome != nil }
        switch outcome {
        case .success: return nil
        case .failure(let error): return error
        case nil: return .timedOut
        }
    }

    @Test func `a peer connection sends ApiVersions once, before its first request`() {
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        #expect(
            server.receivedRequests == [
                "ApiVersions v4", "AllocateProducerIds v0", "AllocateProducerIds v0",
            ])
        #expect(connection.isOpen)
    }

    @Test
    func
        `a peer connection sends no request to the wrong node or cluster and reconnects on the next`()
    {
        server.identity = NodeIdentity(nodeID: BrokerID(3), clusterID: "ours")
        #expect(
            send(AllocateProducerIdsRequest(), 0...0)
                == .wrongPeer(.node(expected: BrokerID(2), found: BrokerID(3))))
        server.identity = NodeIdentity(nodeID: BrokerID(2), clusterID: "theirs")
        #expect(send(AllocateProducerIdsRequest(), 0...0) == .wrongPeer(.cluster))
        #expect(server.receivedRequests == ["ApiVersions v4", "ApiVersions v4"])
        server.identity = NodeIdentity(nodeID: BrokerID(2), clusterID: "ours")
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
    }

    @Test func `ApiVersions is retried in an older version if the peer is older`() {
        server.apiVersionsMax = 2
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        #expect(
            server.receivedRequests == [
                "ApiVersions v4", "ApiVersions v2", "AllocateProducerIds v0",
            ])
    }

    @Test func `a peer connection uses the highest common version and fails only unsupported APIs`()
    {
        server.offered = [(.allocateProducerIds, 0...0), (.fetch, 4...16)]
        var versions: PeerAPIVersions?
        connection.negotiated = { versions = $0 }
        #expect(send(FetchRequest(), 17...18) == .unsupportedVersion(.fetch))
        #expect(send(VoteRequest(), 2...2) == .unsupportedVersion(.vote))
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        #expect(versions?.latestUsableVersion(of: 15...18, for: .fetch) == 16)
        #expect(versions?.latestUsableVersion(of: 0...3, for: .fetch) == nil)
        #expect(connection.isOpen)
    }

    @Test func `API versions are renegotiated after a reconnect`() {
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        let server = server
        network.kill(9092)
        loop.run(.milliseconds(10))
        network.servers[9092] = { frame, reply in server.handle(frame, reply) }
        #expect(send(AllocateProducerIdsRequest(), 0...0) == nil)
        #expect(server.receivedRequests.filter { $0 == "ApiVersions v4" }.count == 2)
    }

    /// Makes the server respond to each request after a delay.
    private func delayResponses(by delay: Duration) {
        network.servers[9092] = { [server, loop] frame, reply in
            _ = loop.scheduleTimer(at: loop.now + delay) { server.handle(frame, reply) }
        }
    }

    @Test
    func
        `retries eventually succeed against a peer that responds more slowly than the request timeout`()
    {
        delayResponses(by: .seconds(3))
        var outcomes: [Bool] = []
        while outcomes.count < 10, outcomes.last != true {
            let count = outcomes.count
            connection.send(AllocateProducerIdsRequest(), versions: 0...0, timeout: .seconds(1)) {
                if case .success = $0 { outcomes.append(true) } else { outcomes.append(false) }
            }
            loop.run(.seconds(60)) { outcomes.count > count }
        }
        #expect(outcomes.first == false)
        #expect(outcomes.last == true)
    }

    @Test
    func `a peer connection starts a new connection attempt if its handshake gets no response`() {
        network.servers[9092] = { _, _ in }
        #expect(send(AllocateProducerIdsRequest(), 0...0) == .timedOut)
        delayResponses(by: .zero)
        loop.run(.seconds(4))
        #expect(connection.isOpen)
    }

    @Test func `the connection closes if the ApiVersions response cannot be decoded`() {
        network.servers[9092] = { frame, reply in
            var writer = ByteWriter()
            writer.int32(6)
            var reader = ByteReader(frame)
            guard let header = try? RequestHeader(request: &reader) else { return }
            writer.int32(header.correlationID)
            writer.int16(0)
            reply(writer.finish())
        }
        guard case .undecodable? = send(AllocateProducerIdsRequest(), 0...0) else {
            Issue.record("A two-byte response must fail to decode.")
            return
        }
        #expect(!connection.isOpen)
    }
}
