internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Wire
internal import WireMessages

/// Runs two connectivity checks on a broker, for the broker's health metrics (docs/design/health.md):
///
/// - If the broker cannot reach a controller, the monitor checks whether the other brokers can reach a controller. The
///   result shows whether this broker is isolated or the quorum is lost.
/// - In a single-broker cluster, no other broker can test the broker's advertised address, so the monitor connects to
///   that address itself. It repeats this test until the test succeeds or a client has used an advertised address.
///
/// Use this class only on the metadata loop.
final class ConnectivityMonitor {
    private static let interval = Duration.seconds(2)
    private static let requestTimeout = Duration.seconds(5)

    private let node: Node
    private let loop: any EventLoop
    private let image: () -> MetadataImage
    /// The brokers to which a connectivity request is in flight. The set can include this broker.
    private var pending: Set<BrokerID> = []
    /// The advertised address of this broker that was last probed, and whether the probe reached this broker.
    private var ownAddress: (endpoint: Endpoint, isConfirmed: Bool)?
    /// The other brokers that have reported contact with the active controller. The set is empty while this broker is
    /// in contact with the controller itself.
    private(set) var peersWithController: Set<BrokerID> = []

    /// Creates the monitor, or returns nil if the node is not a broker.
    init?(node: Node, image: @escaping () -> MetadataImage) {
        guard node.configuration.isBroker else { return nil }
        (self.node, self.image, loop) = (node, image, node.world.metadataLoop)
    }

    /// Starts the periodic checks.
    func start() {
        loop.scheduleTimer(at: loop.now + Self.interval) { [weak self] in
            guard let self else { return }
            if node.state == .running {
                let brokers = image().allBrokers
                queryPeers(among: brokers)
                probeOwnAddress(among: brokers)
            }
            start()
        }
    }

    private func queryPeers(among brokers: [BrokerRegistration]) {
        guard !node.lease.isRenewing(at: loop.now - Self.interval) else {
            return peersWithController.removeAll()
        }
        let candidates = brokers.filter { $0.isActive && $0.isMartlet }
        let peers = PeerProbeSchedule.peers(
            of: node.configuration.nodeID,
            among: candidates.map { .init(id: $0.id, epoch: $0.epoch) }
        ).map(\.id)
        peersWithController.formIntersection(peers)
        for peer in candidates where peers.contains(peer.id) {
            requestReport(from: peer) { [weak self] result in
                if case .success(let report?) = result, !report.isMetadataStale {
                    self?.peersWithController.insert(peer.id)
                } else {
                    self?.peersWithController.remove(peer.id)
                }
            }
        }
    }

    private func probeOwnAddress(among brokers: [BrokerRegistration]) {
        let health = node.health
        guard brokers.count == 1, let own = brokers.first, own.id == node.configuration.nodeID,
            let endpoint = own.endpoint(of: node.configuration.interBrokerListener)
        else { return health.recordOwnAddressProbe(failure: nil) }
        if ownAddress?.endpoint != endpoint {
            if ownAddress != nil { health.forgetClients() }
            ownAddress = (endpoint, false)
        }
        guard ownAddress?.isConfirmed == false, !health.hasServedClient else { return }
        requestReport(from: own) { [weak self] result in
            guard self?.ownAddress?.endpoint == endpoint else { return }
            guard case .failure(let error) = result, error.indicatesWrongAddress else {
                self?.ownAddress?.isConfirmed = true
                return health.recordOwnAddressProbe(failure: nil)
            }
            health.recordOwnAddressProbe(failure: "\(error)")
        }
    }

    /// Requests a broker's health report on a new connection, unless an earlier request to that broker is in flight.
    private func requestReport(
        from broker: BrokerRegistration,
        then done: @escaping (Result<BrokerHealthReport?, PeerError>) -> Void
    ) {
        guard let endpoint = broker.endpoint(of: node.configuration.interBrokerListener),
            pending.insert(broker.id).inserted
        else { return }
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-probe", loop: loop,
            transport: node.world.transport,
            security: node.interBrokerSecurity.withExpectedNodeID(broker.id))
        var request = DescribeClusterRequest()
        request.includeBrokerHealth = true
        // The connection's timers keep the connection alive until the request completes.
        connection.send(request, versions: 0...0, timeout: Self.requestTimeout) {
            [weak self, weak connection] result in
            guard let self else { return }
            if let connection { loop.atEndOfIteration { connection.close() } }
            pending.remove(broker.id)
            done(result.map { BrokerHealthReport(in: $0) })
        }
    }
}

extension PeerError {
    /// True if the error shows that a request did not arrive at the expected broker.
    ///
    /// A failed TLS handshake or login does not count. In a single-broker cluster, the broker tests its address by
    /// sending a request to itself. That broker may have no trust store and no credentials, so the handshake or login
    /// can fail although the address is correct.
    fileprivate var indicatesWrongAddress: Bool {
        switch self {
        case .disconnected(.failed(let error)): ![.insecure, .reset].contains(error.kind)
        case .disconnected(.invalidFrame), .timedOut, .undecodable, .wrongPeer: true
        case .disconnected(.closedByPeer), .disconnected(.closedLocally), .disconnected(.idle),
            .unencodable, .unsupportedVersion, .authenticationFailed, .tooManyRequests:
            false
        }
    }
}
