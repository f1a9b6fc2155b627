package import Bytes
internal import Configuration
package import LogManager
internal import Metadata
internal import Model
package import Ports
package import RequestDispatch
package import ServerCore
internal import Telemetry

/// The source of the `/metrics` page. Confined to one event loop, normally `NodeEnvironment.httpLoop`.
///
/// Counters are read from the node's registry. The series of partitions and groups exist only during a scrape: the
/// collector takes a snapshot of each shard, requests the end offsets from the leaders, and builds the series.
/// A scrape completes within `shardTimeout` plus `PartitionEndClient.timeout`, without the series of a shard or a
/// leader that did not respond.
package final class MetricsCollector {
    /// The time for which a scrape waits for the data loops.
    static let shardTimeout = Duration.seconds(1)
    /// The labels whose values contain no name that a client has chosen. A page without names has only these labels.
    private static let labelsWithoutNames: Set = [
        "acktype", "address", "check", "clientId", "clusterId", "current_state", "dir", "direction",
        "directory", "fetcherType", "id", "limit", "listener", "logDirectory", "mirror", "protocol",
        "reason", "request", "state", "status", "subject", "threadNum", "version",
    ]

    private let node: Node
    /// Whether the `/metrics` response includes the series whose labels contain names of topics, groups, users and
    /// clients (docs/design/security.md).
    private let includesNames: Bool
    private let shards: [LoopBound<Shard>]
    private let loop: any EventLoop
    private let partitionEnds: PartitionEndClient
    private let diskSpace: DiskSpaceSeries
    private let health: HealthSeries
    private var derived: DerivedSeries
    /// The shards that have not returned their snapshot. They receive no further request until they do.
    private var busyShards: Set<Int> = []
    /// The scrapes that wait for the running collection. The HTTP server's connection limit bounds their number.
    private var waiting: [(SharedBytes) -> Void] = []
    private var cache = ScrapeCache()

    package init(
        node: Node, shards: [LoopBound<Shard>], storage: BrokerStorage, on loop: any EventLoop,
        includesNames: Bool = true
    ) {
        self.node = node
        self.includesNames = includesNames
        self.shards = shards
        self.loop = loop
        partitionEnds = PartitionEndClient(node: node, shards: shards, on: loop)
        diskSpace = DiskSpaceSeries(node: node, directories: storage.directories)
        health = HealthSeries(node: node, shards: shards, storage: storage, on: loop)
        derived = DerivedSeries(startedAt: loop.clock)
    }

    /// Calls `done` on the collector's loop with all metrics of the node, in the Prometheus text format.
    package func scrape(_ done: @escaping (SharedBytes) -> Void) {
        if let page = cache.page(at: loop.now, render: render) { return done(page) }
        waiting.append(done)
        guard waiting.count == 1 else { return }
        let began = loop.clock
        let parts = ResultCollector<[MetricSample]>(count: 2) { [self] in
            finish($0.flatMap(\.self), began: began)
        }
        health.collect(timeout: Self.shardTimeout) { parts.record(0, $0) }
        takeSnapshots { [self] snapshots in
            buildSeries(from: snapshots) { parts.record(1, $0) }
        }
    }

    private func takeSnapshots(_ done: @escaping ([ShardSnapshot]) -> Void) {
        guard node.configuration.isBroker, node.isOpen else { return done([]) }
        let results = PartialResults<ShardSnapshot>(on: loop)
        let bound = LoopBound((collector: self, results: results), on: loop)
        for (index, shard) in shards.enumerated() where busyShards.insert(index).inserted {
            results.expect()
            shard.post { shard in
                let snapshot = ShardSnapshot(of: shard)
                bound.post { state in
                    state.collector.busyShards.remove(index)
                    state.results.add(snapshot)
                }
            }
        }
        results.whenComplete(timeout: Self.shardTimeout, done)
    }

    private func buildSeries(
        from snapshots: [ShardSnapshot], _ done: @escaping ([MetricSample]) -> Void
    ) {
        let newest = snapshots.max { $0.image.position.lastOffset < $1.image.position.lastOffset }
        guard let image = newest?.image, let limits = newest?.limits else { return done([]) }
        let replicas = Dictionary(snapshots.flatMap(\.replicas)) { first, _ in first }
        // A broker without a lease may have been replaced as leader and coordinator. The lease lapses briefly during a
        // controller failover, so the check allows one second, as the readiness probe does.
        let isCurrent = node.lease.isRenewing(at: loop.now - .seconds(1))
        let partitions = PartitionSeries(
            nodeID: node.configuration.nodeID, image: image, replicas: replicas,
            hasCurrentMetadata: isCurrent
        ).samples(limit: limits.partitions, listener: node.configuration.interBrokerListener)
        guard includesNames, isCurrent, limits.consumerLag > 0 else { return done(partitions) }
        let lag = ConsumerLagSeries(
            snapshots.flatMap(\.groups), image: image, limit: limits.consumerLag)
        partitionEnds.lookUp(lag.committedOffsets, in: image, replicas: replicas) { [loop] ends in
            done(partitions + lag.samples(ends, at: loop.wallTime))
        }
    }

    private func finish(_ samples: [MetricSample], began: Instant) {
        let page = render(samples)
        let expiry = cache.store(samples, page: page, began: began, now: loop.clock)
        loop.scheduleTimer(at: expiry) { [weak self] in self?.cache.evict(expiringAt: expiry) }
        let scrapes = waiting
        waiting = []
        for done in scrapes { done(page) }
    }

    private func render(_ collected: [MetricSample]) -> SharedBytes {
        let now = loop.clock
        let loops = node.world.dataLoops
        var samples = node.metrics.snapshot(at: now)
        samples += derived.samples(
            from: samples, busyTime: loops.reduce(.zero) { $0 + $1.busyTime } / loops.count, at: now
        )
        samples.append(MetricSample(MetricCatalog.brokerState, [], Int64(node.state.rawValue)))
        samples.append(MetricSample(MetricCatalog.clusterID, [node.clusterID], 1))
        samples += node.processStats()?.samples ?? []
        samples += diskSpace.samples(at: loop.now) + collected
        guard !includesNames else {
            return PrometheusEncoder.render(samples + node.clientTelemetry.samples(at: now))
        }
        return PrometheusEncoder.render(
            samples.filter {
                $0.metric.labels.prefix($0.labels.count).allSatisfy(
                    Self.labelsWithoutNames.contains)
            })
    }
}
