internal import Health
internal import Model
public import Replication
internal import Synchronization
internal import Telemetry

/// A thread-safe wrapper around the node's `SlowReplicaDetector`. All event loops that own partitions share this
/// object. It publishes the detected slow replicas in the server log and in the metrics.
public final class SlowReplicaMonitor: Sendable {
    private struct State {
        var detector: SlowReplicaDetector
        /// The slow replicas that were last reported in the server log and in the metrics.
        var published: [SlowReplica] = []
    }

    /// The lowest latency that can count as slow, or nil if `replica.slow.threshold.ms` disables the detection.
    public let threshold: Duration?
    private let state: Mutex<State>
    /// False if no replica is slow. Fetch requests read this flag instead of taking the lock.
    private let hasSlowReplicas = Atomic(false)
    private let log: Log
    private let metrics: Metrics

    init(thresholdMs: Int, log: Log, metrics: Metrics) {
        threshold = thresholdMs < 0 ? nil : .milliseconds(thresholdMs)
        state = Mutex(State(detector: SlowReplicaDetector(threshold: threshold ?? .zero)))
        self.log = log
        self.metrics = metrics
        // Set the gauge without labels to 0, so that the metric is exported even while no replica is slow.
        metrics.gauge(MetricCatalog.slowReplicas).set(0)
    }

    /// The slow disks and links that this broker has observed as a partition leader, sorted by broker.
    public var current: [SlowReplica] {
        hasSlowReplicas.load(ordering: .acquiring) ? state.withLock { $0.published } : []
    }

    /// True if the detector currently suspects no disk or link of being slow. Latencies below `threshold` then need not
    /// be recorded.
    public var isIdle: Bool { state.withLock { $0.detector.isIdle } }

    /// Passes measurements to the detector, which evaluates them at the end of its current interval.
    public func record(_ event: (inout SlowReplicaDetector) -> Void) {
        guard threshold != nil else { return }
        state.withLock { event(&$0.detector) }
    }

    /// Runs the closure `event` on the `SlowReplicaDetector`, and then reports the slow replicas in the metrics and the
    /// server log. Use this method instead of `record` if the closure can change which replicas count as slow.
    public func update(_ event: (inout SlowReplicaDetector) -> Void) {
        guard threshold != nil else { return }
        state.withLock { state in
            event(&state.detector)
            let slow = state.detector.slowReplicas
            publish(slow, replacing: state.published)
            state.published = slow
            hasSlowReplicas.store(!slow.isEmpty, ordering: .releasing)
        }
    }

    private func publish(_ slow: [SlowReplica], replacing previous: [SlowReplica]) {
        for old in previous where !slow.contains(where: { $0.labels == old.labels }) {
            let (broker, cause, directory) = old.labels
            metrics.remove(MetricCatalog.slowReplicas, broker, cause, directory)
            guard !slow.contains(where: { $0.location == old.location }) else { continue }
            log.info("replicaNoLongerSlow", old.logFields)
        }
        for new in slow where !previous.contains(where: { $0.labels == new.labels }) {
            let (broker, cause, directory) = new.labels
            metrics.gauge(MetricCatalog.slowReplicas, broker, cause, directory).set(1)
            var fields = new.logFields
            fields.append("cause", new.description)
            fields.append(
                "remedy", new.cause == .link ? Remedy.checkSlowLink : Remedy.checkSlowDisk)
            log.warn("replicaSlow", fields)
        }
    }
}

extension SlowReplica {
    fileprivate var labels: (broker: String, cause: String, directory: String) {
        switch cause {
        case .disk(let path): ("\(location.broker.rawValue)", "disk", path)
        case .link: ("\(location.broker.rawValue)", "link", "")
        }
    }

    fileprivate var logFields: LogFields {
        var fields: LogFields = ["broker": location.broker.rawValue]
        if case .disk(let path) = cause { fields.append("directory", path) }
        return fields
    }
}
