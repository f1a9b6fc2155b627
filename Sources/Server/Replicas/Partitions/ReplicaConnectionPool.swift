internal import Configuration
internal import Metadata
package import Model
internal import Ports
package import ServerCore

/// A pool of connections to other replicas, one per broker, opened on first use. Confined to one event loop.
package final class ReplicaConnectionPool {
    private let context: ShardContext
    private var peers: [BrokerID: PeerConnection] = [:]

    package init(_ context: ShardContext) { self.context = context }

    /// Returns the connection to `replica`, or nil if the metadata has no endpoint for it.
    package func peer(of replica: BrokerID) -> PeerConnection? {
        let listener = context.node.configuration.interBrokerListener
        let endpoint = context.image.broker(replica)?.endpoint(of: listener)
        if let known = peers[replica], known.host == endpoint?.host, known.port == endpoint?.port {
            return known
        }
        peers.removeValue(forKey: replica)?.close()
        guard let endpoint else { return nil }
        let peer = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(context.nodeID.rawValue)-repair-\(context.index)",
            loop: context.loop,
            transport: context.node.world.transport,
            security: context.node.interBrokerSecurity.withExpectedNodeID(replica))
        peers[replica] = peer
        return peer
    }

    package func close() {
        let all = peers
        peers = [:]
        // Close in broker ID order to keep the simulation deterministic.
        for (_, peer) in all.sorted(by: { $0.key < $1.key }) { peer.close() }
    }
}
