internal import ClusterMembership
internal import Health
internal import KafkaAPIs
internal import LogManager
internal import Model
internal import Ports
internal import RequestDispatch
internal import ServerCore
internal import Telemetry

/// The builder of the metrics that report the results of the health checks (docs/design/health.md) and the progress of
/// the cluster mirrors. Confined to the event loop of the `MetricsCollector`.
final class HealthSeries {
    private enum Part: Sendable {
        case shard(ShardHealthData)
        case controlPlane(ControlPlaneHealthData?)
    }

    private let node: Node
    private let shards: [LoopBound<Shard>]
    private let storage: BrokerStorage
    private let loop: any EventLoop
    /// The indexes of the shards that have not responded to the previous request for their health data. Such a shard
    /// receives no further request until it has responded.
    private var busyShards: Set<Int> = []
    private var isControlPlaneBusy = false

    init(node: Node, shards: [LoopBound<Shard>], storage: BrokerStorage, on loop: any EventLoop) {
        (self.node, self.shards, self.storage, self.loop) = (node, shards, storage, loop)
    }

    /// Collects the health data of this node and its view of the cluster, and calls `done` with the resulting metric
    /// samples within `timeout`.
    func collect(timeout: Duration, _ done: @escaping ([MetricSample]) -> Void) {
        let results = PartialResults<Part>(on: loop)
        let bound = LoopBound((series: self, results: results), on: loop)
        for (index, shard) in shards.enumerated() where busyShards.insert(index).inserted {
            results.expect()
            shard.post { shard in
                let part = Part.shard(ShardHealthData(of: shard))
                bound.post { state in
                    state.series.busyShards.remove(index)
                    state.results.add(part)
                }
            }
        }
        if !isControlPlaneBusy {
            isControlPlaneBusy = true
            results.expect()
            observeControlPlane { view in
                bound.post { state in
                    state.series.isControlPlaneBusy = false
                    state.results.add(.controlPlane(view))
                }
            }
        }
        results.whenComplete(timeout: timeout) { [self] parts in
            let cluster = healthData(from: parts)
            done(samples(of: HealthReport(cluster)) + cluster.mirrors.flatMap(Self.samples))
        }
    }

    /// Reads the health data of the control plane. Passes the data to `done`, or nil if the control plane does not
    /// exist yet. `done` can run on another event loop.
    private func observeControlPlane(
        _ done: @escaping @Sendable (ControlPlaneHealthData?) -> Void
    ) {
        shards[0].post { [node] shard in
            guard let controlPlane = shard.controlPlane else { return done(nil) }
            controlPlane.post { done(ControlPlaneHealthData(of: $0, node)) }
        }
    }

    private func healthData(from parts: [Part]) -> ClusterHealthData {
        var (observed, view): ([ShardHealthData], ControlPlaneHealthData?) = ([], nil)
        for part in parts {
            switch part {
            case .shard(let healthData): observed.append(healthData)
            case .controlPlane(let healthData): view = healthData
            }
        }
        let own = NodeHealthData(of: node, storage, observed, on: loop)
        var cluster = ClusterHealthData(
            of: node, own, view, includesMetadata: view?.hasCurrentMetadata == true, at: loop.now)
        // Report a failure if an event loop has not returned its health data. Skip this report if the node has already
        // detected a stalled disk or a blocked event loop, because that problem is reported separately.
        if view == nil || observed.count < shards.count, own.stall == nil {
            cluster.topicsFailure = "an event loop did not respond"
        }
        return cluster
    }

    private static func samples(of mirror: MirrorHealthData) -> [MetricSample] {
        let labels = [mirror.name.text]
        func seconds(_ metric: MetricDefinition, _ time: Duration?) -> MetricSample? {
            time.map { MetricSample(metric, labels, .real(Double($0.inMilliseconds) / 1_000)) }
        }
        return [
            mirror.lag.map { MetricSample(MetricCatalog.mirrorLagRecords, labels, $0) },
            seconds(MetricCatalog.mirrorLagSeconds, mirror.lagTime),
            seconds(MetricCatalog.mirrorCutAge, mirror.cutAge),
        ].compactMap { $0 }
    }

    private func samples(of report: HealthReport) -> [MetricSample] {
        var samples: [MetricSample] = []
        for check in HealthCheck.allCases {
            let findings = report.findings.filter { $0.isOf(check) }
            let level: Int64 =
                switch findings.map(\.severity).max() {
                case nil: 0
                case .note: 1
                case .warning: 2
                case .error: 3
                }
            samples.append(MetricSample(MetricCatalog.healthCheck, [check.rawValue], level))
            guard let deadline = findings.compactMap(\.deadline).min() else { continue }
            samples.append(
                MetricSample(
                    MetricCatalog.healthDeadline, [check.rawValue], deadline.rawValue / 1_000))
        }
        let tolerances = [
            ("quorum", report.quorumTolerance), ("writes", report.partitionTolerance?.writes),
            ("records", report.partitionTolerance?.records),
        ]
        return samples
            + tolerances.compactMap { subject, count in
                count.map { MetricSample(MetricCatalog.toleratedFailures, [subject], Int64($0)) }
            }
    }
}
