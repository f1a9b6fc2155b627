internal import Health
internal import LogIntegrity
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// The monitor of the damaged ranges of one shard's logs (docs/design/storage.md). It detects failed repairs,
/// reports the ranges, and makes a damaged or outdated leader hand its leadership over. A follower rebuilds its log by
/// itself.
///
/// The monitor checks a damaged log every second, which covers every way in which a range can end: a rebuild, a
/// truncation, retention and the removal of the replica. Confined to the shard's event loop.
final class DamageMonitor {
    /// The monitor's state for one damaged log.
    private final class Watch {
        var timer: TimerID?
        /// The damaged ranges at the previous check, and the paths of their segments.
        var ranges: [DamagedRange] = []
        var paths: Set<String> = []
        /// The ranges whose repair has failed at least once. They stay in the reports while the repair is retried.
        var unrepaired: [DamagedRange] = []
        var leaderEpoch = LeaderEpoch.none
        var epochStart = Instant.zero
        var partitionEpoch: PartitionEpoch?
        var transfer: LeadershipTransfer?
        var nextTransfer = Instant.zero
        /// The number of transfers that were started in `partitionEpoch`.
        var transferCount = 0
        /// The number of transfers that have found a successor.
        var handOverCount = 0
    }

    private static let checkInterval = Duration.seconds(1)
    private static let transferBackoffMax = Duration.seconds(60)
    /// How long a damaged leader looks for a successor before the repair counts as failed.
    private static let handOverTimeout = Duration.seconds(10)

    private unowned let replicaManager: ReplicaManager
    private let context: ShardContext
    private let metrics: ScrubMetrics
    private var watches: [PartitionKey: Watch] = [:]

    init(_ replicaManager: ReplicaManager, metrics: ScrubMetrics) {
        self.replicaManager = replicaManager
        self.metrics = metrics
        context = replicaManager.context
    }

    /// Checks the partition's log now, and then periodically until the log has no damaged range and the replica is no
    /// outdated leader.
    func watch(_ key: PartitionKey) {
        guard let partition = replicaManager.partitions[key],
            partition.log.repairState != .unneeded || partition.isOutdatedLeader
        else { return }
        if watches[key] == nil { watches[key] = Watch() }
        scheduleCheck(of: key, after: .zero)
    }

    /// Reports the damaged segments of a log that has been replaced as repaired.
    func logReplaced(_ key: PartitionKey) {
        guard let watch = watches[key], let partition = replicaManager.partitions[key] else {
            return
        }
        let paths = watch.paths.sorted()
        (watch.paths, watch.ranges, watch.unrepaired) = ([], [], [])
        check(key)
        for path in paths { reportRepair(of: path, in: partition) }
    }

    func reportRepair(of path: String, in partition: Partition) {
        metrics.recordRepair()
        context.node.log.info("segmentRepaired", ["partition": partition.name, "file": path])
    }

    private func scheduleCheck(of key: PartitionKey, after delay: Duration) {
        if let timer = watches[key]?.timer { context.loop.cancelTimer(timer) }
        watches[key]?.timer = context.loop.scheduleTimer(at: context.loop.now + delay) {
            [weak self] in
            self?.watches[key]?.timer = nil
            self?.check(key)
        }
    }

    private func check(_ key: PartitionKey) {
        guard !context.isClosed, let watch = watches[key] else { return }
        let partition = replicaManager.partitions[key]
        let damaged = partition?.log.health.damagedRanges ?? []
        if let partition, !damaged.isEmpty || partition.isOutdatedLeader {
            updateRepairState(of: partition, damaged, watch)
            scheduleCheck(of: key, after: Self.checkInterval)
        } else {
            partition?.setRepairState(.unneeded)
            watch.transfer?.end()
            watches[key] = nil
        }
        // Missing records are reported at once, and corrupt records only after their repair has failed.
        let missing = damaged.filter { $0.cause == .missing }
        let corrupt = damaged.filter { $0.cause == .corrupt && watch.unrepaired.contains($0) }
        context.node.setAside.setUnrepaired(missing.map(\.offsets), of: key, named: partition?.name)
        context.node.setAside.setCorrupt(corrupt.map(\.offsets), of: key, named: partition?.name)
        metrics.setCorruptSegments(watches.values.reduce(0) { $0 + $1.paths.count })
        guard let partition, partition.leader != nil else { return }
        if !damaged.isEmpty || partition.rebuildCause == .missedCompaction {
            handOver(partition, watch)
        }
    }

    private func updateRepairState(
        of partition: Partition, _ damaged: [DamagedRange], _ watch: Watch
    ) {
        for range in damaged where range.cause == .missing && !watch.ranges.contains(range) {
            context.node.log.recordsMissing(range.offsets, of: partition.name)
        }
        watch.ranges = damaged
        watch.paths = Set(damaged.map { partition.log.segmentPath(at: $0.offsets.lowerBound) })
        if watch.leaderEpoch != partition.assigned.leaderEpoch {
            watch.leaderEpoch = partition.assigned.leaderEpoch
            watch.epochStart = context.loop.now
        }
        guard !damaged.isEmpty else { return partition.setRepairState(.unneeded) }
        guard let cause = failure(of: partition, watch) else { return }
        partition.setRepairState(.failed)
        for range in damaged where !watch.unrepaired.contains(range) {
            context.node.log.error(
                "segmentRepairFailed",
                [
                    "partition": partition.name,
                    "file": partition.log.segmentPath(at: range.offsets.lowerBound),
                    "from": range.offsets.lowerBound.rawValue, "cause": cause,
                    "remedy": Remedy.forDamagedRecords(of: partition.name, on: nil).text,
                ])
        }
        watch.unrepaired = damaged
    }

    /// Returns the reason why the partition's log cannot be repaired at present, or nil if the repair is progressing.
    private func failure(of partition: Partition, _ watch: Watch) -> String? {
        guard partition.assigned.replicas.count != 1 else {
            return "no other replica has the records"
        }
        guard partition.leader != nil else { return partition.rebuildObstacle }
        return context.loop.now - watch.epochStart < Self.handOverTimeout
            ? nil : "no in-sync replica with these records has taken the leadership over"
    }

    /// Starts a leadership transfer after each change of the ISR, and otherwise with an exponential backoff. Each
    /// handover delays the next one, so that replicas which cannot rebuild their logs do not keep exchanging their
    /// roles. An outdated leader needs no such delay, because its successor needs no rebuild.
    private func handOver(_ partition: Partition, _ watch: Watch) {
        let now = context.loop.now
        func backoff(_ count: Int) -> Duration {
            Self.checkInterval.doubled(count, upTo: Self.transferBackoffMax)
        }
        if watch.partitionEpoch != partition.assigned.partitionEpoch {
            (watch.partitionEpoch, watch.transferCount) = (partition.assigned.partitionEpoch, 0)
            let isDelayed = watch.handOverCount > 0 && !watch.ranges.isEmpty
            watch.nextTransfer = isDelayed ? now + backoff(watch.handOverCount) : now
        }
        guard now >= watch.nextTransfer, watch.transfer?.isDone != false else { return }
        watch.nextTransfer = now + backoff(watch.transferCount)
        watch.transferCount += 1
        watch.transfer = LeadershipTransfer(partition) { [weak watch] in watch?.handOverCount += 1 }
        watch.transfer?.tryNextCandidate()
    }
}
