internal import Configuration
internal import Controller
internal import Health
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// Tests whether this node can connect to other nodes. `PeerProbeSchedule` decides when each node is probed.
///
/// - A broker probes the inter-broker listeners of other brokers (docs/design/replication.md).
/// - A voter uses a separate instance to probe the controller listeners of the other voters (docs/design/health.md).
///
/// Each probe opens a new connection, authenticates, and sends ApiVersions. A probe therefore detects a firewall that
/// blocks new connections while existing connections still work.
///
/// Use this class only on the metadata loop.
final class PeerProber {
    private typealias Peer = PeerProbeSchedule.Peer
    private typealias Target = (peer: Peer, host: String, port: UInt16)

    /// How long connections to a voter must fail before the health checks report that voter as unreachable.
    private static let voterTimeout = Duration.seconds(6)

    private let node: Node
    private let loop: any EventLoop
    private let listener: UnreachablePeer.Listener
    /// Returns all nodes that this node could probe. `schedule` selects the probed peers among these nodes.
    private let candidates: () -> [Target]
    private var schedule: PeerProbeSchedule
    /// The address of each node that is a candidate for probing. Each timer tick updates these addresses.
    private var targets: [BrokerID: Target] = [:]
    /// The connection of each probe in flight.
    private var connections: [Peer: PeerConnection] = [:]
    /// The cause of the latest failed probe of each peer.
    private var failureCauses: [BrokerID: String] = [:]
    /// The results as of the last tick.
    private var results: [BrokerID: PeerReachability] = [:]
    /// Called with the reachability of each probed peer whenever that reachability changes.
    var resultsChanged: (([BrokerID: PeerReachability]) -> Void)?

    private init(
        node: Node, listener: UnreachablePeer.Listener, timeout: Duration,
        candidates: @escaping () -> [Target]
    ) {
        (self.node, self.listener, self.candidates) = (node, listener, candidates)
        loop = node.world.metadataLoop
        schedule = PeerProbeSchedule(timeout: timeout)
    }

    /// Returns the prober of the other brokers. Returns nil if the node is not a broker, or if
    /// `broker.unreachable.timeout.ms` disables the probes.
    static func ofBrokers(node: Node, image: @escaping () -> MetadataImage) -> PeerProber? {
        let timeout = node.configuration.settings.int("broker.unreachable.timeout.ms")
        guard node.configuration.isBroker, timeout >= 0 else { return nil }
        return PeerProber(node: node, listener: .broker, timeout: .milliseconds(timeout)) {
            let brokers = node.state == .running ? image().allBrokers : []
            return brokers.filter { $0.isActive && $0.isMartlet }.compactMap { broker -> Target? in
                broker.endpoint(of: node.configuration.interBrokerListener).map {
                    (Peer(id: broker.id, epoch: broker.epoch), $0.host, $0.port)
                }
            }
        }
    }

    /// Returns a `PeerProber` that checks whether this controller can connect to the other voters. The prober does
    /// nothing while this node is an observer. Returns nil if the node is not a controller.
    static func ofVoters(node: Node, quorum: RaftClient) -> PeerProber? {
        guard node.configuration.isController else { return nil }
        let listeners = node.configuration.controllerListenerNames
        return PeerProber(node: node, listener: .controller, timeout: voterTimeout) {
            [weak quorum] in
            let voters = (quorum?.raft).map { $0.isVoter ? $0.voters.voters : [] } ?? []
            return voters.compactMap { voter -> Target? in
                VoterSet.address(in: voter.endpoints, listeners: listeners).map {
                    (Peer(id: voter.key.id, epoch: .none), $0.host, $0.port)
                }
            }
        }
    }

    /// Starts the periodic probes.
    func start() {
        loop.scheduleTimer(at: loop.now + PeerProbeSchedule.tickInterval) { [weak self] in
            self?.tick()
            self?.start()
        }
    }

    private func tick() {
        let candidates = candidates()
        targets = Dictionary(candidates.map { ($0.peer.id, $0) }) { $1 }
        let peers = PeerProbeSchedule.peers(
            of: node.configuration.nodeID, among: candidates.map(\.peer))
        // Do not time out the probe of a broker that has accepted the connection but is slow to respond. A broker that
        // is reported as unreachable can lose its partition leaderships.
        //
        // Probes of quorum voters do time out. An unreachable voter is only reported by the health checks, and the
        // cluster takes no action against it.
        let waiting = listener == .broker ? connections.filter(\.value.isEstablished) : [:]
        for peer in schedule.tick(peers: peers, waiting: Set(waiting.keys)) {
            if let target = targets[peer.id] { probe(target) }
        }
        let previous = results
        results = schedule.results
        if results != previous { resultsChanged?(results) }
        failureCauses = failureCauses.filter { results[$0.key] != nil }
        for peer in peers
        where (results[peer.id] == .unreachable) != (previous[peer.id] == .unreachable) {
            logChange(of: peer.id)
        }
        publishFailures()
    }

    private func probe(_ target: Target) {
        let peer = target.peer
        connections[peer] = Self.connect(
            from: node, to: peer.id, listener,
            at: QuorumAddress(host: target.host, port: target.port), timeout: schedule.probeTimeout
        ) { [weak self] connection, error in
            guard let self else { return }
            if connections[peer] === connection { connections[peer] = nil }
            failureCauses[peer.id] = error.map { "\($0)" }
            schedule.probeEnded(peer, hasSucceeded: error == nil)
            publishFailures()
        }
    }

    /// Sends one probe to the node `id`, and closes the connection afterwards.
    ///
    /// - Parameter done: Receives the connection, and the error if the probe has failed.
    @discardableResult
    static func connect(
        from node: Node, to id: BrokerID, _ listener: UnreachablePeer.Listener,
        at address: QuorumAddress, timeout: Duration,
        then done: @escaping (PeerConnection?, PeerError?) -> Void
    ) -> PeerConnection {
        let loop = node.world.metadataLoop
        let security = listener == .broker ? node.interBrokerSecurity : node.controllerSecurity
        let connection = PeerConnection(
            host: address.host, port: address.port,
            clientID: "\(listener.rawValue)-\(node.configuration.nodeID.rawValue)-probe",
            loop: loop, transport: node.world.transport, security: security.withExpectedNodeID(id))
        // The connection's timers keep the connection alive until the request completes.
        connection.send(ApiVersionsRequest(), versions: 0...2, timeout: timeout) {
            [weak connection] result in
            if let connection { loop.atEndOfIteration { connection.close() } }
            guard case .failure(let error) = result else { return done(connection, nil) }
            done(connection, error)
        }
        return connection
    }

    private func failure(of id: BrokerID) -> UnreachablePeer {
        UnreachablePeer(
            id: id, listener: listener, address: targets[id].map { "\($0.host):\($0.port)" } ?? "",
            cause: failureCauses[id] ?? "the \(listener.rawValue) did not respond")
    }

    private func publishFailures() {
        node.health.setUnreachablePeers(schedule.failingPeers.map(failure), at: listener)
    }

    private func logChange(of id: BrokerID) {
        let isBroker = listener == .broker
        var fields: LogFields = isBroker ? ["broker": id.rawValue] : ["voter": id.rawValue]
        guard results[id] == .unreachable else {
            return node.log.info(isBroker ? "peerReachable" : "voterReachable", fields)
        }
        let failure = failure(of: id)
        fields.append("address", failure.address)
        fields.append("cause", failure.cause)
        fields.append("remedy", isBroker ? Remedy.checkAdvertisedListener : Remedy.connectVoters)
        node.log.warn(isBroker ? "peerUnreachable" : "voterUnreachable", fields)
    }
}
