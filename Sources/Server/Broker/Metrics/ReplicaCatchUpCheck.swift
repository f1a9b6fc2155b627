internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import ServerCore
internal import Synchronization

/// The last check of the readiness probe `/ready`. It passes once this broker's replicas have caught up far enough that
/// another broker can be stopped safely, as in a rolling restart (docs/design/health.md).
///
/// After the check has passed once, it never fails again, for two reasons:
///
/// - A broker that falls behind later can still serve its clients.
/// - All brokers could fall behind at the same time, and the cluster would then have no ready broker.
final class ReplicaCatchUpCheck: Sendable {
    private let node: Node
    private let shard: LoopBound<Shard>
    private let hasPassed = Atomic(false)

    init(_ node: Node, readingMetadataOf shard: LoopBound<Shard>) {
        (self.node, self.shard) = (node, shard)
    }

    /// Calls `done` with the reason why the broker is not ready yet, or with nil. Call this method on `loop`, and only
    /// while the node serves clients.
    func run(on loop: any EventLoop, _ done: @escaping (String?) -> Void) {
        guard node.configuration.isBroker, !hasPassed.load(ordering: .relaxed) else {
            return done(nil)
        }
        let bound = LoopBound(done, on: loop)
        shard.post { [self] shard in
            // On the shard's event loop, only get the current metadata image. Then return to the caller's event loop to
            // examine the partitions in that image.
            let image = shard.context.image
            bound.post { [self] done in done(problem(in: image)) }
        }
    }

    private func problem(in image: MetadataImage) -> String? {
        let id = node.configuration.nodeID
        var cluster = ClusterHealthData(clusterID: node.clusterID, now: .none)
        cluster.observingNode = id
        cluster.brokers = image.allBrokers.map {
            BrokerHealthData(id: $0.id, address: "", isFenced: $0.isFenced)
        }
        cluster.topics = ClusterHealthData.topics(in: image, node.configuration.settings)
        let count = cluster.partitions(awaiting: id).count
        guard count > 0 else {
            hasPassed.store(true, ordering: .relaxed)
            return nil
        }
        // The readiness probe is unauthenticated, so the response must not contain topic names.
        return "catching up with the leaders of \(counted(count, "partition"))"
    }
}
