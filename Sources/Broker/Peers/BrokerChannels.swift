internal import Configuration
internal import Metadata
internal import Model
internal import Ports

/// One loop's connections to the brokers of the cluster, for one purpose: answers come in the order of the requests, so
/// what is answered late has connections of its own.
final class BrokerChannels {
    private unowned let shard: Shard
    private let purpose: String
    private var open: [BrokerID: PeerConnection] = [:]

    init(_ shard: Shard, for purpose: String) {
        self.shard = shard
        self.purpose = purpose
    }

    /// The connection to a broker, made when it is first used; nil while nobody knows where the broker is.
    func channel(to id: BrokerID) -> PeerConnection? {
        let listener = shard.node.configuration.interBrokerListener
        guard let endpoint = shard.image.broker(id)?.endpoint(of: listener) else { return nil }
        if let known = open[id] {
            if known.host == endpoint.host, known.port == endpoint.port { return known }
            known.close()
        }
        let made = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(shard.nodeID.rawValue)-\(purpose)-\(shard.index)",
            loop: shard.loop, transport: shard.node.world.transport,
            security: shard.node.securityAmongBrokers.expecting(id))
        open[id] = made
        return made
    }

    /// The metadata has news of a broker. One that is fenced may be stopped, and never answer: whoever waits for it
    /// asks those who lead in its place.
    func brokerChanged(_ id: BrokerID) {
        guard shard.image.broker(id)?.isFenced != false else { return }
        open.removeValue(forKey: id)?.close()
    }
}
