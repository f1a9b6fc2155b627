internal import Configuration
internal import Health
internal import Metadata
package import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// The driver of `LeaderIsolationDetector`. It runs on the metadata loop and publishes each new status to the shards.
package final class IsolationMonitor {
    private static let checkInterval = Duration.milliseconds(200)
    /// The minimum isolation timeout, as a multiple of `replica.fetch.wait.max.ms`, the interval at which an idle
    /// follower fetches.
    private static let fetchIntervalsMin = 3

    private let node: Node
    private let loop: any EventLoop
    private let shards: [LoopBound<any MetadataListener>]
    private let image: () -> MetadataImage
    private var detector: LeaderIsolationDetector
    /// The cached brokers that could replace this broker as a leader, and the metadata offset at which they were
    /// computed.
    private var cached: (offset: Offset, brokers: Set<BrokerID>)?

    /// Returns nil if the node is not a broker, or if `leader.isolation.timeout.ms` disables the detection.
    init?(
        node: Node, shards: [LoopBound<any MetadataListener>], image: @escaping () -> MetadataImage
    ) {
        let configuration = node.configuration
        let timeout = configuration.settings.int("leader.isolation.timeout.ms")
        guard configuration.isBroker, timeout >= 0 else { return nil }
        self.node = node
        self.shards = shards
        self.image = image
        loop = node.world.metadataLoop
        detector = LeaderIsolationDetector(
            timeout: max(
                .milliseconds(timeout), node.fetchSettings.waitMax * Self.fetchIntervalsMin),
            timeoutMax: configuration.replicaLagTimeMax)
    }

    /// Starts the periodic check.
    func start() {
        loop.scheduleTimer(at: loop.now + Self.checkInterval) { [weak self] in
            self?.evaluate()
            self?.start()
        }
    }

    package func followerFetched(_ follower: BrokerID) {
        // The id comes from a request. Only registered brokers are tracked, which bounds the detector's tables.
        guard image().broker(follower) != nil else { return }
        detector.followerFetched(follower, now: loop.now)
        let status = detector.status
        if status.unreachable.contains(follower) || status.awaitingFetch.contains(follower) {
            evaluate()
        }
    }

    func followerDisconnected(_ follower: BrokerID) {
        guard image().broker(follower) != nil else { return }
        detector.followerDisconnected(follower, now: loop.now)
        evaluate()
    }

    private func evaluate() {
        let before = detector.status
        detector.evaluate(hasLease: node.lease.isRenewing(at: loop.now), now: loop.now) {
            leaderCandidates()
        }
        let status = detector.status
        guard status != before else { return }
        for shard in shards { shard.post { $0.isolationChanged(to: status) } }
        guard status.isEmpty != before.isEmpty else { return }
        if status.isEmpty {
            node.log.write(.info, "leaderIsolationEnded", peer: "followers")
        } else {
            log(status)
        }
    }

    private func log(_ status: LeaderIsolationDetector.Status) {
        let followers = status.unreachable.union(status.disconnected).sorted()
        node.log.write(
            .warn, "leaderIsolated", peer: "followers",
            [
                "followers": followers.map { "\($0.rawValue)" }.joined(separator: ","),
                "cause": "No controller responds and these followers have stopped fetching. This "
                    + "broker rejects writes to the partitions that they replicate.",
                "remedy": Remedy.checkOtherNodes,
            ])
    }

    /// Returns the unfenced brokers that the controller could elect for a partition that this broker leads.
    private func leaderCandidates() -> Set<BrokerID> {
        let image = image()
        if let cached, cached.offset == image.position.lastOffset { return cached.brokers }
        let own = node.configuration.nodeID
        var brokers: Set<BrokerID> = []
        image.forEachPartition { _, _, state in
            guard state.leader == own else { return }
            brokers.formUnion(state.isr)
            brokers.formUnion(state.eligibleLeaderReplicas)
        }
        brokers = brokers.filter { $0 != own && image.broker($0)?.isFenced == false }
        cached = (image.position.lastOffset, brokers)
        return brokers
    }
}
