internal import Configuration
internal import Health
internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import ProducerState
internal import Replication
internal import ServerCore
package import Telemetry

/// The gauges that summarize one loop's partitions. They are refreshed once a second, which keeps the cost off the
/// produce and fetch paths.
///
/// A refresh visits the partitions that have changed (`ReplicaManager.recount`), the partitions that wait for a commit,
/// a transaction or a role, and a tenth of the others. Log sizes are read only on that visit to a tenth.
package final class PartitionGauges {
    package static let interval = Duration.seconds(1)

    private let partitions: Gauge
    private let leaders: Gauge
    private let underReplicated: Gauge
    private let underMinISR: Gauge
    private let atMinISR: Gauge
    private let offline: Gauge
    private let unusableLogs: Gauge
    private let deletedTopicBytes: Gauge
    private let offlineDirectories: Gauge
    private let cordonedDirectories: Gauge
    private let producers: Gauge
    private let lag: Gauge
    private let requestBytes: Gauge
    private let requestBytesLeft: Gauge
    private let responseBytes: Gauge
    private let responsesWaiting: Gauge
    private let registry: Metrics
    private var totals = GaugeShare.Counts()
    /// The number of gauge refreshes between two updates of a log's size, which sums over all segments.
    private static let roundsBetweenSizes = 10
    private var round = 0
    /// How long a new leader of a tiered partition may take to compare its log with the remote segments. The unit is
    /// the interval between two updates of the gauges.
    ///
    /// The leader cannot serve the partition until the comparison has finished. If the comparison takes longer than
    /// this limit, the metrics and the health checks report the log as unusable.
    private static let remoteCheckRoundsMax = 30
    /// How long each partition's log has been unusable, as a number of consecutive gauge refreshes. A partition with a
    /// usable log has no entry.
    private var unusableRounds: [PartitionKey: Int] = [:]

    package init(registry: Metrics) {
        self.registry = registry
        partitions = registry.gauge(MetricCatalog.partitions)
        leaders = registry.gauge(MetricCatalog.leaders)
        underReplicated = registry.gauge(MetricCatalog.underReplicated)
        underMinISR = registry.gauge(MetricCatalog.underMinISR)
        atMinISR = registry.gauge(MetricCatalog.atMinISR)
        offline = registry.gauge(MetricCatalog.offlineReplicas)
        unusableLogs = registry.gauge(MetricCatalog.unusableLeaderLogs)
        deletedTopicBytes = registry.gauge(MetricCatalog.deletedTopicBytes)
        offlineDirectories = registry.gauge(MetricCatalog.offlineDirectories)
        cordonedDirectories = registry.gauge(MetricCatalog.cordonedDirectories)
        producers = registry.gauge(MetricCatalog.producerIDs)
        lag = registry.gauge(MetricCatalog.fetcherMaxLag, "Replica")
        requestBytes = registry.gauge(MetricCatalog.memoryPoolUsed)
        requestBytesLeft = registry.gauge(MetricCatalog.memoryPoolAvailable)
        responseBytes = registry.gauge(MetricCatalog.responseMemoryUsed)
        responsesWaiting = registry.gauge(MetricCatalog.responsesWaiting)
    }

    package func count(
        _ replicaManager: ReplicaManager, _ fetcherManager: ReplicaFetcherManager,
        _ fetchSessions: FetchSessionManager
    ) {
        let waiting = recountPartitions(of: replicaManager)
        partitions.set(Int64(replicaManager.partitions.count))
        leaders.set(totals.leaders)
        underReplicated.set(totals.underReplicated)
        underMinISR.set(totals.underMinISR)
        atMinISR.set(totals.atMinISR)
        offline.set(totals.offline)
        reportUnusableLogs(among: waiting.withoutRole, replicaManager)
        let context = replicaManager.context
        context.node.health.withRequestFailures {
            $0.recordUncommitted(waiting.uncommitted, ofLoop: context.index, at: context.loop.now)
        }
        context.node.health.withOpenTransactions {
            $0.record(waiting.openTransactions, ofLoop: context.index, at: context.loop.now)
        }
        producers.set(totals.producers)
        lag.set(fetcherManager.fetchers.values.map(\.maxLag).max() ?? 0)
        if replicaManager.context.index == 0 {
            // Only the first shard reports the node-wide gauges.
            let (budget, partialFrames) = (
                replicaManager.context.node.requestBudget,
                replicaManager.context.node.partialFrameBudget
            )
            let used = budget.used
            let reserves = [true, false].map(replicaManager.context.node.peerReserve)
            let reserved = reserves.reduce(0) { $0 + $1.requests.used + $1.partialFrames.used }
            requestBytes.set(Int64(used + partialFrames.used + reserved))
            let failed = replicaManager.storage.directories.filter(\.isOffline)
            offlineDirectories.set(Int64(failed.count))
            deletedTopicBytes.set(
                replicaManager.storage.directories.reduce(0) { $0 + $1.deletedLogs.size })
            let cordoned = replicaManager.context.brokerSettings.cordonedLogDirs
            cordonedDirectories.set(
                Int64(replicaManager.storage.directories.count { cordoned.contains($0.path) }))
            requestBytesLeft.set(Int64(max(0, budget.limit - used)))
            let responses = [
                replicaManager.context.node.responseBudget,
                replicaManager.context.node.controllerResponseBudget,
            ]
            responseBytes.set(Int64(responses.reduce(0) { $0 + $1.used }))
            responsesWaiting.set(Int64(responses.reduce(0) { $0 + $1.waitingCount }))
        }
        replicaManager.context.metrics.sessionPartitions.set(
            Int64(fetchSessions.sessions.partitionCount))
    }

    /// Reports the partitions that the metadata assigns to this broker as their leader, but that the broker does not
    /// lead. A partition counts from the second refresh on, because opening a log may take a moment.
    private func reportUnusableLogs(among idle: [PartitionKey], _ replicaManager: ReplicaManager) {
        let context = replicaManager.context
        let unusable = Set(idle).union(replicaManager.placement.replicasWithoutLog).filter {
            context.image.partition($0)?.leader == context.nodeID
        }
        unusableRounds = Dictionary(
            uniqueKeysWithValues: unusable.map { ($0, unusableRounds[$0, default: 0] + 1) })
        let overdue = unusable.filter { key in
            let isWaiting = replicaManager.partitions[key]?.isWaitingToLead == true
            return unusableRounds[key, default: 0] > (isWaiting ? Self.remoteCheckRoundsMax : 1)
        }
        let descriptions = overdue.compactMap { key in
            context.image.topic(key.topicID).map { topic in
                let cause =
                    replicaManager.partitions[key]?.unusableLogCause ?? "its log cannot be opened"
                return "\(TopicPartition(topic.name, key.partition)) (\(cause))"
            }
        }
        unusableLogs.set(Int64(descriptions.count))
        context.node.health.setUnusableLogs(descriptions, ofLoop: context.index)
    }

    /// Updates `totals` and the log sizes, and returns the partitions that the health checks must watch.
    private func recountPartitions(of replicaManager: ReplicaManager) -> WaitingPartitions {
        let all = replicaManager.partitionsInOrder
        for index in stride(from: round, to: all.count, by: Self.roundsBetweenSizes) {
            all[index].gaugeShare.size?.set(all[index].log.size)
            replicaManager.recount(all[index])
        }
        round = (round + 1) % Self.roundsBetweenSizes
        var waiting = WaitingPartitions()
        for partition in exchange(&replicaManager.partitionsToRecount, with: []) {
            let isHosted = replicaManager.partitions[partition.key] === partition
            let counts = isHosted ? GaugeShare.Counts(of: partition) : GaugeShare.Counts()
            totals.replace(partition.gaugeShare.counts, with: counts)
            (partition.gaugeShare.counts, partition.gaugeShare.isListed) = (counts, false)
            updateSizeGauge(of: partition, isHosted: isHosted)
            if isHosted, waiting.add(partition) { replicaManager.recount(partition) }
        }
        return waiting
    }

    /// Registers the size gauge of a new partition, or unregisters the size gauge of a removed partition.
    private func updateSizeGauge(of partition: Partition, isHosted: Bool) {
        guard isHosted == (partition.gaugeShare.size == nil) else { return }
        let (topic, index) = (partition.name.topic.text, "\(partition.name.partition)")
        if let cell = partition.gaugeShare.size.take() {
            registry.unregister(cell, of: MetricCatalog.logSize, topic, index)
        } else {
            partition.gaugeShare.size = registry.gauge(MetricCatalog.logSize, topic, index)
            partition.gaugeShare.size?.set(partition.log.size)
        }
    }

    private struct WaitingPartitions {
        /// The replicas that are neither a leader nor a follower.
        var withoutRole: [PartitionKey] = []
        /// The high watermark of each partition that this broker leads and that has uncommitted records.
        var uncommitted: [(partition: TopicPartition, offset: Offset)] = []
        /// The first offset of the oldest open transaction in each partition that this broker leads. A transaction
        /// counts as open until its marker is replicated. Partitions without an open transaction are omitted.
        var openTransactions: [(partition: TopicPartition, offset: Offset)] = []

        /// Adds the partition to the lists to which it belongs. Returns true if there is such a list.
        mutating func add(_ partition: Partition) -> Bool {
            switch partition.role {
            case .follower: return false
            case .idle:
                withoutRole.append(partition.key)
                return true
            case .leader:
                let isUncommitted = partition.highWatermark < partition.log.logEndOffset
                if isUncommitted { uncommitted.append((partition.name, partition.highWatermark)) }
                guard let start = partition.log.firstUnstableOffset else { return isUncommitted }
                openTransactions.append((partition.name, start))
                return true
            }
        }
    }
}

extension Partition {
    /// The reason why this replica does not lead although the metadata names it as the leader.
    fileprivate var unusableLogCause: String {
        if isOffline { return "its log directory is offline" }
        if isWaitingToLead { return "its log has not been compared with the remote segments yet" }
        guard let epoch = log.latestEpoch, epoch > assigned.leaderEpoch else {
            return "its log cannot be written, or another copy is in an offline directory"
        }
        return "its log has leader epoch \(epoch.rawValue), but the metadata has only "
            + "\(assigned.leaderEpoch.rawValue)"
    }
}
