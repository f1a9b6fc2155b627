internal import Configuration
internal import Controller
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// The driver of `PeerProbeSchedule`, which checks that this broker can connect to the inter-broker listeners of other
/// brokers (decision 0150). Confined to the metadata loop.
///
/// Each probe opens a new connection, authenticates like a replica fetcher, and sends ApiVersions. A probe therefore
/// also fails if a firewall blocks only new connections.
final class PeerProber {
    private typealias Peer = PeerProbeSchedule.Peer

    private let node: Node
    private let loop: any EventLoop
    private let image: () -> MetadataImage
    private var schedule: PeerProbeSchedule
    /// The cause of the latest failed probe of each peer, for the log.
    private var failureCauses: [BrokerID: String] = [:]
    /// The results as of the last tick.
    private(set) var results: [BrokerID: PeerReachability] = [:]

    /// Returns nil if the node is not a broker, or if `broker.unreachable.timeout.ms` disables the probes.
    init?(node: Node, image: @escaping () -> MetadataImage) {
        let timeout = node.configuration.settings.int("broker.unreachable.timeout.ms")
        guard node.configuration.isBroker, timeout >= 0 else { return nil }
        self.node = node
        self.image = image
        loop = node.world.metadataLoop
        schedule = PeerProbeSchedule(timeout: .milliseconds(timeout))
    }

    /// Starts the periodic probes.
    func start() {
        loop.scheduleTimer(at: loop.now + PeerProbeSchedule.tickInterval) { [weak self] in
            self?.tick()
            self?.start()
        }
    }

    private func tick() {
        let image = image()
        let brokers = node.state == .running ? image.allBrokers : []
        let candidates = brokers.filter { $0.isActive && $0.isMartlet && endpoint(of: $0) != nil }
        let peers = PeerProbeSchedule.peers(
            of: node.configuration.nodeID,
            among: candidates.map { Peer(id: $0.id, epoch: $0.epoch) })
        for peer in schedule.tick(peers: peers) {
            if let endpoint = image.broker(peer.id).flatMap(endpoint) { probe(peer, at: endpoint) }
        }
        let previous = results
        results = schedule.results
        failureCauses = failureCauses.filter { results[$0.key] != nil }
        for peer in peers
        where (results[peer.id] == .unreachable) != (previous[peer.id] == .unreachable) {
            logChange(of: peer.id, at: image.broker(peer.id).flatMap(endpoint))
        }
    }

    private func endpoint(of broker: BrokerRegistration) -> Endpoint? {
        broker.endpoint(of: node.configuration.interBrokerListener)
    }

    private func probe(_ peer: Peer, at endpoint: Endpoint) {
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-probe", loop: loop,
            transport: node.world.transport,
            security: node.interBrokerSecurity.withExpectedNodeID(peer.id))
        // The connection's timers keep the connection alive until the request completes.
        connection.send(ApiVersionsRequest(), versions: 0...2, timeout: schedule.probeTimeout) {
            [weak self, weak connection] result in
            guard let self else { return }
            if let connection { loop.atEndOfIteration { connection.close() } }
            switch result {
            case .success:
                failureCauses[peer.id] = nil
                schedule.probeEnded(peer, hasSucceeded: true)
            case .failure(let error):
                failureCauses[peer.id] = "\(error)"
                schedule.probeEnded(peer, hasSucceeded: false)
            }
        }
    }

    private func logChange(of peer: BrokerID, at endpoint: Endpoint?) {
        guard results[peer] == .unreachable else {
            return node.log.info("peerReachable", ["broker": peer.rawValue])
        }
        node.log.warn(
            "peerUnreachable",
            [
                "broker": peer.rawValue,
                "address": endpoint.map { "\($0.host):\($0.port)" } ?? "",
                "cause": failureCauses[peer] ?? "the broker did not respond",
                "remedy": Remedy.checkAdvertisedListener,
            ])
    }
}
