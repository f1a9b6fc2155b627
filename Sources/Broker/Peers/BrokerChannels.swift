internal import Configuration
internal import Metadata
internal import Model
internal import Ports

/// One event loop's connections to the cluster's brokers for one purpose. Responses arrive in request order, so each
/// purpose has its own connections to keep slow requests from blocking others.
final class BrokerChannels {
    private unowned let shard: Shard
    private let purpose: String
    private var open: [BrokerID: PeerConnection] = [:]

    init(_ shard: Shard, for purpose: String) {
        self.shard = shard
        self.purpose = purpose
    }

    /// Returns the connection to a broker, creating it on first use. Returns nil if the metadata has no endpoint for
    /// it.
    func channel(to id: BrokerID) -> PeerConnection? {
        let listener = shard.node.configuration.interBrokerListener
        guard let endpoint = shard.image.broker(id)?.endpoint(of: listener) else { return nil }
        if let known = open[id] {
            if known.host == endpoint.host, known.port == endpoint.port { return known }
            known.close()
        }
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(shard.nodeID.rawValue)-\(purpose)-\(shard.index)",
            loop: shard.loop, transport: shard.node.world.transport,
            security: shard.node.interBrokerSecurity.expecting(id))
        open[id] = connection
        return connection
    }

    /// Closes the connection to a broker that was fenced or unregistered. That broker may never respond, so its pending
    /// requests fail and can be retried at the new leaders.
    func brokerChanged(_ id: BrokerID) {
        guard shard.image.broker(id)?.isFenced != false else { return }
        open.removeValue(forKey: id)?.close()
    }
}
