internal import LogManager
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Telemetry

/// The methods that report a log's damaged ranges (`ReplicaHealth.damagedRanges`) and retry the repair of these ranges
/// (docs/design/storage.md). The retries for a range end when another replica supplies the records, or when the log
/// start offset moves past the range.
extension LogScrubber {
    /// Tracks which corrupt or missing offset ranges of one partition have been reported, and when to retry their
    /// repair.
    struct DamageWatch {
        var reported: [DamagedRange] = []
        var retryCount = 0
        var nextRetry: Instant
    }

    private static let damageCheckInterval = Duration.seconds(1)
    private static let repairBackoffMax = Duration.seconds(60)

    /// Reports the partition's corrupt or missing offset ranges and starts their repair. Does nothing if the log has no
    /// such range.
    func watchDamagedRanges(of key: PartitionKey) {
        if damageWatches[key] == nil {
            guard replicaManager.partitions[key]?.log.health.damagedRanges.isEmpty == false else {
                return
            }
            damageWatches[key] = DamageWatch(nextRetry: context.loop.now)
            scheduleDamageCheck(of: key)
        }
        checkDamagedRanges(of: key)
    }

    private func scheduleDamageCheck(of key: PartitionKey) {
        context.loop.scheduleTimer(at: context.loop.now + Self.damageCheckInterval) {
            [weak self] in
            guard let self, !self.context.isClosed else { return }
            self.checkDamagedRanges(of: key)
            guard self.damageWatches[key]?.reported.isEmpty == false else {
                self.damageWatches[key] = nil
                return
            }

            self.scheduleDamageCheck(of: key)
        }
    }

    private func checkDamagedRanges(of key: PartitionKey) {
        guard var watch = damageWatches[key] else { return }
        let partition = replicaManager.partitions[key]
        let damaged = partition?.log.health.damagedRanges ?? []
        if damaged != watch.reported { report(damaged, insteadOf: watch.reported, of: key) }
        watch.reported = damaged
        let isRetryDue = context.loop.now >= watch.nextRetry
        if isRetryDue {
            let backoff = Self.damageCheckInterval.doubled(
                watch.retryCount, upTo: Self.repairBackoffMax)
            (watch.nextRetry, watch.retryCount) = (context.loop.now + backoff, watch.retryCount + 1)
        }
        damageWatches[key] = watch
        guard let partition, partition.role != .idle else { return }
        for offsets in damaged.map(\.offsets) {
            let known = partition.corruptRanges.filter { offsets.contains($0.from) }
            guard known.allSatisfy(\.isUnrepaired),
                known.isEmpty || isRetryDue && partition.assigned.replicas.count > 1

            else { continue }
            let start = max(offsets.lowerBound, partition.log.logStartOffset)
            scheduleUrgentCheck(at: key, start..<offsets.upperBound)
        }
    }

    private func report(
        _ damaged: [DamagedRange], insteadOf previous: [DamagedRange], of key: PartitionKey
    ) {
        let partition = replicaManager.partitions[key]
        for start in previous.filter({ !damaged.contains($0) }).map(\.offsets.lowerBound) {
            findings.remove(SegmentKey(key: key, baseOffset: start))
            partition?.removeCorruptRange(at: start)
        }
        // A damaged offset range is either missing or corrupt. Report only the missing ranges here. A corrupt range is
        // reported by `watchCorruptRanges`, after the repair of that range has failed.
        let lost = damaged.filter { $0.cause == .missing }
        context.node.setAside.setUnrepaired(lost.map(\.offsets), of: key, named: partition?.name)
        guard let partition else { return }
        for records in lost where !previous.contains(records) {
            context.node.log.recordsMissing(records.offsets, of: partition.name)
        }
    }
}
