import Bytes
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClientCore

@Suite("Client verification of node identity")
struct PeerIdentityTests {
    private let address = ServerAddress(host: "kafka-1", port: 9092)

    private func makeNetwork() -> NetworkClient {
        var network = NetworkClient(
            ClientConfiguration(bootstrapServers: [address]), random: PRNG(seed: 1))
        network.clusterID = "ours"
        return network
    }

    /// Connects to `peer`, which reports the given identity. Returns whether the connection became ready.
    private func connect(
        _ network: inout NetworkClient, to peer: Peer, reaching node: Int32,
        of cluster: String = "ours"
    ) throws -> Bool {
        network.ensureConnection(to: peer, now: .zero)
        let index = try #require(network.indexByPeer[peer])
        let id = try #require(network.connections[index].connection)
        network.connected(id, now: .zero)
        let request = try #require(network.connections[index].inFlight.first)
        var api = ApiVersionsResponse.ApiVersion()
        api.apiKey = ApiKey.metadata.rawValue
        var response = ApiVersionsResponse()
        response.apiKeys = [api]
        response.responder = NodeIdentity(nodeID: BrokerID(node), clusterID: cluster).field
        let frame = try encodeResponse(
            response, version: request.version, correlationID: request.correlationID)
        network.received(frame.suffix(from: 4), on: id, now: .zero)
        return network.connections[index].isReady
    }

    @Test(
        arguments: [(1, "ours", true), (2, "ours", false), (1, "theirs", false)]
            as [(Int32, String, Bool)])
    func `a client connection becomes ready only if the peer has the expected node ID`(
        node: Int32, cluster: String, isReady: Bool
    ) throws {
        var network = makeNetwork()
        network.update(nodes: [(BrokerID(1), address)], now: .zero)
        network.coordinatorID = BrokerID(1)
        network.setCoordinator(address, isSame: false, now: .zero)
        for peer in [Peer.node(BrokerID(1)), .coordinator] {
            #expect(try connect(&network, to: peer, reaching: node, of: cluster) == isReady)
        }
    }

    @Test(arguments: [1, 2] as [Int32])
    func `a bootstrap connection is reused for a broker only if the peer has that node ID`(
        node: Int32
    ) throws {
        var network = makeNetwork()
        #expect(try connect(&network, to: .bootstrap(0), reaching: node))
        network.update(nodes: [(BrokerID(1), address)], now: .zero)
        #expect((network.readyConnection(of: BrokerID(1)) != nil) == (node == 1))
    }
}
