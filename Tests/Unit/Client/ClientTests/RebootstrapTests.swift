import Bytes
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClientCore

@Suite("Client handling of REBOOTSTRAP_REQUIRED")
struct RebootstrapTests {
    private let address = ServerAddress(host: "kafka-1", port: 9092)

    /// Connects to `peer` and returns the connection and the ApiVersions request that the client sent on it.
    private func connect(
        _ network: inout NetworkClient, to peer: Peer
    ) throws -> (id: ConnectionID, header: RequestHeader, request: ApiVersionsRequest) {
        network.ensureConnection(to: peer, now: .zero)
        let index = try #require(network.indexByPeer[peer])
        let id = try #require(network.connections[index].connection)
        network.connected(id, now: .zero)
        var frame = SharedBytes.empty
        for case .send(id, let sent) in network.effects { frame = sent }
        var reader = ByteReader(frame.suffix(from: 4))
        let header = try RequestHeader(request: &reader)
        return (
            id, header, try ApiVersionsRequest(from: &reader, version: header.requestApiVersion)
        )
    }

    private func makeNetwork() -> NetworkClient {
        var network = NetworkClient(
            ClientConfiguration(bootstrapServers: [address]), random: PRNG(seed: 1))
        network.clusterID = "ours"
        network.update(nodes: [(BrokerID(1), address)], now: .zero)
        return network
    }

    @Test
    func `ApiVersions names the expected cluster and broker except on a bootstrap connection`()
        throws
    {
        var network = makeNetwork()
        let toBroker = try connect(&network, to: .node(BrokerID(1))).request
        #expect(toBroker.clusterID == "ours" && toBroker.nodeID == 1)
        let toBootstrap = try connect(&network, to: .bootstrap(0)).request
        #expect(toBootstrap.clusterID == nil && toBootstrap.nodeID == -1)
    }

    @Test func `a client returns to the bootstrap servers when its only broker is misrouted`()
        throws
    {
        var network = makeNetwork()
        #expect(network.leastLoadedPeer(now: .zero) == .node(BrokerID(1)))
        let (id, header, _) = try connect(&network, to: .node(BrokerID(1)))
        var response = ApiVersionsResponse()
        response.errorCode = .rebootstrapRequired
        let frame = try encodeResponse(
            response, version: header.requestApiVersion, correlationID: header.correlationID)
        network.received(frame.suffix(from: 4), on: id, now: .zero)
        #expect(network.readyConnection(of: BrokerID(1)) == nil)
        #expect(network.lastFailure?.contains("REBOOTSTRAP_REQUIRED") == true)
        #expect(network.leastLoadedPeer(now: .zero) == .bootstrap(0))
    }

    @Test
    func `a Metadata response with REBOOTSTRAP_REQUIRED moves the client to the bootstrap servers`()
        throws
    {
        var cluster = ClientTestHarness.Cluster()
        // The bootstrap server, node 1, is not one of the brokers.
        cluster.nodes = [2]
        cluster.topics = ["t": [2], "u": [2]]
        var harness = ClientTestHarness(cluster, producer: ProducerConfiguration())
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .seconds(1))
        try harness.respondToProduce()

        harness.cluster.respondsToMetadata = false
        _ = try harness.send("u", 0)
        try harness.advanceTime(by: .seconds(1))
        let refresh = try #require(harness.pendingRequests.last)
        harness.pendingRequests.removeLast()
        #expect(refresh.header.apiKey == .metadata && refresh.node == 2)
        var response = MetadataResponse()
        response.errorCode = .rebootstrapRequired
        harness.respond(to: refresh, with: response)
        try harness.advanceTime(by: .seconds(1))

        #expect(harness.open[refresh.connection] == nil)
        let next = try #require(harness.pendingRequests.last)
        #expect(next.header.apiKey == .metadata && next.node == 1)
    }
}
