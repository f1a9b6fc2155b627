internal import Controller
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Telemetry

/// The metrics of an active or standby controller. Only the metadata loop updates them.
final class ControllerMetrics {
    private let loop: any EventLoop
    private let isActive: Gauge
    private let activeBrokers: Gauge
    private let fencedBrokers: Gauge
    private let topics: Gauge
    private let partitions: Gauge
    private let offline: Gauge
    private let imbalance: Gauge
    private let errors: Gauge
    private let applied: Gauge
    private let committed: Gauge
    private let timestamp: Gauge
    private let lag: Gauge
    private let timedOutHeartbeats: Gauge
    private let newControllers: Gauge
    private let started: Gauge
    private let timedOut: Gauge
    private let unclean: Counter

    init(_ registry: Metrics, loop: any EventLoop) {
        self.loop = loop
        isActive = registry.gauge(MetricCatalog.activeControllerCount)
        activeBrokers = registry.gauge(MetricCatalog.activeBrokers)
        fencedBrokers = registry.gauge(MetricCatalog.fencedBrokers)
        topics = registry.gauge(MetricCatalog.globalTopics)
        partitions = registry.gauge(MetricCatalog.globalPartitions)
        offline = registry.gauge(MetricCatalog.offlinePartitions)
        imbalance = registry.gauge(MetricCatalog.preferredReplicaImbalance)
        errors = registry.gauge(MetricCatalog.metadataErrors)
        applied = registry.gauge(MetricCatalog.lastAppliedRecordOffset)
        committed = registry.gauge(MetricCatalog.lastCommittedRecordOffset)
        timestamp = registry.gauge(MetricCatalog.lastAppliedRecordTimestamp)
        lag = registry.gauge(MetricCatalog.lastAppliedRecordLag)
        timedOutHeartbeats = registry.gauge(MetricCatalog.timedOutHeartbeats)
        newControllers = registry.gauge(MetricCatalog.newActiveControllers)
        started = registry.gauge(MetricCatalog.controllerEventsStarted)
        timedOut = registry.gauge(MetricCatalog.controllerEventsTimedOut)
        unclean = registry.counter(MetricCatalog.uncleanElections)
        errors.set(0)
    }

    func activityChanged(_ controller: Controller) { isActive.set(controller.isActive ? 1 : 0) }
    func leadershipChanged(to leader: BrokerID?) { if leader != nil { newControllers.add(1) } }
    func recordValidationError() { errors.add(1) }
    func operationBegan() { started.add(1) }
    func operationTimedOut() { timedOut.add(1) }
    func heartbeatTimedOut() { timedOutHeartbeats.add(1) }

    /// Updates the metrics after the active controller has appended `records`.
    func recordAppend(_ records: [MetadataRecord], _ controller: Controller) {
        for record in records {
            guard case .partitionChange(let change) = record else { continue }
            let isUnclean = change.leaderRecoveryState == LeaderRecoveryState.recovering.rawValue
            if isUnclean, change.leader >= 0 { unclean.add() }
        }
        applied.set(controller.image.position.lastOffset.rawValue)
    }

    /// Updates the metrics after a batch is committed.
    func committed(_ records: [MetadataRecord], _ controller: Controller) {
        let position = controller.committedImage.position
        committed.set(position.lastOffset.rawValue)
        applied.set(controller.image.position.lastOffset.rawValue)
        timestamp.set(position.timestamp.rawValue)
        let age = (loop.wallTime - position.timestamp).inMilliseconds
        lag.set(controller.isActive ? 0 : max(age, 0))
        if !records.isEmpty { count(controller.committedImage) }
    }

    private func count(_ image: MetadataImage) {
        var active: Int64 = 0
        var fenced: Int64 = 0
        for broker in image.allBrokers {
            if broker.isFenced { fenced += 1 } else { active += 1 }
        }
        activeBrokers.set(active)
        fencedBrokers.set(fenced)
        topics.set(Int64(image.topicCount))
        partitions.set(Int64(image.partitionCounts.all))
        offline.set(Int64(image.partitionCounts.leaderless))
        imbalance.set(Int64(image.partitionCounts.withoutPreferredLeader))
    }
}
