internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// Logs leader changes, and starts a `ClientMetadataRefresher` round when the previous leader is unresponsive. It runs
/// on the metadata loop.
///
/// The listener probes a leader that was fenced without a controlled shutdown. If the leader refuses the connection,
/// its process has exited and its clients have noticed. If it responds, it redirects its clients itself. Only in the
/// remaining case does this broker disturb its own clients.
struct LeaderChangeListener {
    /// How long a fenced broker has to respond to the probe.
    static let probeTimeout = Duration.milliseconds(300)

    let node: Node
    let shards: [LoopBound<any MetadataListener>]

    func metadataPublished(_ image: MetadataImage, _ delta: MetadataDelta) {
        for moves in LeaderChangeSummary.all(in: delta, image) {
            node.log.info("leadersMoved", moves.logFields)
            guard node.configuration.isBroker, !moves.topics.isEmpty, let id = moves.from,
                id != node.configuration.nodeID, delta.before.broker(id)?.isActive == true,
                let broker = image.broker(id), broker.isFenced
            else { continue }
            refreshClients(of: moves.topics, ifUnresponsive: broker)
        }
    }

    private func refreshClients(of topics: Set<TopicID>, ifUnresponsive broker: BrokerRegistration)
    {
        let loop = node.world.metadataLoop
        let (id, movedAt) = (broker.id, loop.now)
        guard !node.disconnectedLeaders.current(at: movedAt).contains(id),
            let endpoint = broker.endpoint(of: node.configuration.interBrokerListener)
        else { return }
        let probe = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-probe", loop: loop,
            transport: node.world.transport, security: node.interBrokerSecurity)
        probe.send(ApiVersionsRequest(), versions: 0...2, timeout: Self.probeTimeout) {
            [weak probe, shards] result in
            probe?.close()
            guard case .failure(let error) = result, Self.isUnresponsive(error) else { return }
            for shard in shards {
                shard.post {
                    $0.refreshClients(of: topics, movedFrom: id, at: movedAt)
                }
            }
        }
    }

    private static func isUnresponsive(_ error: PeerError) -> Bool {
        guard case .disconnected(.failed(let failure)) = error else { return error == .timedOut }
        return ![.refused, .reset, .insecure].contains(failure.kind)
    }
}
