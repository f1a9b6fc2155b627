internal import Configuration
internal import Metadata
public import Model
internal import Ports

/// One event loop's connections to the cluster's brokers for one purpose. Responses arrive in request order, so each
/// purpose has its own connections to keep slow requests from blocking others.
public final class BrokerChannels {
    private let context: ShardContext
    private let purpose: String
    private var open: [BrokerID: PeerConnection] = [:]

    public init(_ context: ShardContext, for purpose: String) {
        self.context = context
        self.purpose = purpose
    }

    /// Returns the connection to a broker, creating it on first use. Returns nil if the metadata has no endpoint for
    /// it.
    public func channel(to id: BrokerID) -> PeerConnection? {
        let listener = context.node.configuration.interBrokerListener
        guard let endpoint = context.image.broker(id)?.endpoint(of: listener) else { return nil }
        if let known = open[id] {
            if known.host == endpoint.host, known.port == endpoint.port { return known }
            known.close()
        }
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(context.nodeID.rawValue)-\(purpose)-\(context.index)",
            loop: context.loop, transport: context.node.world.transport,
            security: context.node.interBrokerSecurity.withExpectedNodeID(id))
        open[id] = connection
        return connection
    }

    /// Closes the connection to a broker that was fenced or unregistered. That broker may never respond, so its pending
    /// requests fail and can be retried at the new leaders.
    public func brokerChanged(_ id: BrokerID) {
        guard context.image.broker(id)?.isFenced != false else { return }
        open.removeValue(forKey: id)?.close()
    }
}
