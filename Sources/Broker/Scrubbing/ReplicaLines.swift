internal import Configuration
internal import Metadata
internal import Model
internal import Ports

/// Connections to other replicas, one to each node that was asked, until they are closed. Lives on one loop.
final class ReplicaLines {
    private unowned let shard: Shard
    private var peers: [BrokerID: PeerConnection] = [:]

    init(_ shard: Shard) { self.shard = shard }

    /// Nil if the metadata does not know where `replica` is.
    func peer(of replica: BrokerID) -> PeerConnection? {
        let listener = shard.node.configuration.interBrokerListener
        let endpoint = shard.image.broker(replica)?.endpoint(of: listener)
        if let known = peers[replica], known.host == endpoint?.host, known.port == endpoint?.port {
            return known
        }
        peers.removeValue(forKey: replica)?.close()
        guard let endpoint else { return nil }
        let peer = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(shard.nodeID.rawValue)-repair-\(shard.index)", loop: shard.loop,
            transport: shard.node.world.transport,
            security: shard.node.securityAmongBrokers.expecting(replica))
        peers[replica] = peer
        return peer
    }

    func close() {
        let all = peers
        peers = [:]
        // In an order of their own, for the simulator.
        for (_, peer) in all.sorted(by: { $0.key < $1.key }) { peer.close() }
    }
}
