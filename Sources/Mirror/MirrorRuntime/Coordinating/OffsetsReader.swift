internal import BackupCore
internal import MirrorCore
internal import Model
internal import Ports

/// The reader of the source cluster's `__consumer_offsets` topic. The reader provides the consumer group offsets for a
/// failover, and does not store the batches that it reads.
final class OffsetsReader {
    private final class Target: CopyTarget {
        /// The backoff after an authorization failure. It is long so that retries do not fill the source cluster's
        /// audit log.
        private static let deniedBackoff = Duration.seconds(60)

        let sourceTopicID: TopicID
        var copy: PartitionCopy
        var problem: String?
        var retryTime = Instant.zero
        private(set) var isDenied = false
        private(set) var hasCaughtUp = false
        private let loop: any EventLoop

        init(_ partition: TopicPartition, topicID: TopicID, loop: any EventLoop, seed: UInt64) {
            (sourceTopicID, self.loop) = (topicID, loop)
            copy = PartitionCopy(partition, from: .init(), caughtUpTime: Timestamp(0), seed: seed)
        }

        func isReady(forSourceEpoch leaderEpoch: LeaderEpoch) -> Bool { true }

        var gapRules: PartitionCopy.GapRules {
            // Assume that the source cluster keeps tombstones for 24 hours, which is Kafka's default
            // `delete.retention.ms`. The initial read of a partition takes far less time, so it misses no tombstone.
            .init(
                tombstoneRetention: .hours(24), isInitialCopy: !hasCaughtUp,
                isLogEmpty: !hasCaughtUp
            )
        }

        var checkOffset: Offset? { nil }

        func check(_ response: PartitionCopy.Response) {}

        func append(_ append: PartitionCopy.Append) {
            isDenied = false
            hasCaughtUp = hasCaughtUp || copy.sourceEnd.map { $0 <= copy.position } == true
        }

        func sourceDiverged(in epoch: LeaderEpoch, at end: Offset) {
            copy.receiveDivergence(at: end)
        }

        func accessDenied() { (isDenied, retryTime) = (true, loop.now + Self.deniedBackoff) }
    }

    private let fetcher: SourceFetcher
    private let loop: any EventLoop
    private let entropy: any RandomSource
    private var targets: [TopicPartition: Target] = [:]
    /// The point in time to which this reader must catch up, or nil if the reader has already caught up. To catch up,
    /// the reader must read everything that the source cluster wrote to `__consumer_offsets` before this time. Only
    /// then does the mirror choose the group offsets for a cut.
    ///
    /// The time stays fixed while the reader is behind. If the time kept advancing, a reader with a constant lag would
    /// never catch up.
    private var requiredTime: Timestamp?
    /// The time since which each partition's fetches have failed.
    private var failingSince: [TopicPartition: Instant] = [:]

    init(_ source: MirrorSource, loop: any EventLoop, entropy: any RandomSource) {
        (fetcher, self.loop, self.entropy) = (SourceFetcher(source), loop, entropy)
    }

    func close() { fetcher.close() }

    /// True if the source cluster has `__consumer_offsets`, and has not denied reading that topic.
    var isReading: Bool { !targets.isEmpty && !targets.values.contains(where: \.isDenied) }

    /// Returns true if this reader has read a batch whose leader epoch is higher than the partition's leader epoch in
    /// `topology`, which means that `topology` is outdated.
    func hasNewerEpoch(than topology: ClusterTopology) -> Bool {
        targets.contains { partition, target in
            topology.partitions[partition].map { $0.leaderEpoch < target.copy.lastEpoch } ?? false
        }
    }

    /// Makes this reader fetch the partitions of `__consumer_offsets` that `topology` lists. If `topology` is nil, the
    /// reader stops fetching.
    ///
    /// The reader reads a partition again from its beginning in these cases:
    /// - The source cluster has recreated `__consumer_offsets`.
    /// - The source partition has diverged from the records that the reader fetched earlier.
    /// - Compaction might have removed a tombstone before the reader fetched it.
    func follow(_ topology: ClusterTopology?) {
        var current: [TopicPartition: Target] = [:]
        let partitions =
            topology?.partitions.filter { $0.key.topic == TopicSelection.offsetsTopic } ?? [:]
        for (partition, found) in partitions.sorted(by: { $0.key < $1.key }) {
            if let target = targets[partition], target.copy.failure == nil,
                target.copy.check == nil,
                target.sourceTopicID == found.topicID,
                found.leader == .none || found.leaderEpoch >= target.copy.lastEpoch
            {
                current[partition] = target
            } else {
                current[partition] = Target(
                    partition, topicID: found.topicID, loop: loop, seed: entropy.next())
            }
        }
        targets = current
        fetcher.assign(targets.sorted { $0.key < $1.key }.map(\.value))
    }

    /// Returns a partition of the source cluster's `__consumer_offsets` in which this reader lags behind, or nil if
    /// there is no such partition. Ignores partitions that have been unreadable for
    /// `CutSelection.unreadableGracePeriod`.
    ///
    /// The mirror waits for this reader to catch up before it chooses the consumer group offsets for a cut. Otherwise
    /// the mirror could miss recent non-transactional offset commits, and consumers would resume from very old offsets
    /// after the failover.
    func findLaggingPartition() -> TopicPartition? {
        var failing: [TopicPartition: Instant] = [:]
        for (partition, target) in targets where target.problem != nil {
            failing[partition] = failingSince[partition] ?? loop.now
        }
        failingSince = failing
        let recent = Timestamp(loop.wallTime.rawValue - CopyProgress.lagMax.inMilliseconds)
        let time = min(requiredTime ?? recent, recent)
        let lagging = targets.filter { $0.value.copy.caughtUpTime < time && !isUnreadable($0.key) }
        requiredTime = lagging.isEmpty ? nil : time
        return lagging.keys.min()
    }

    private func isUnreadable(_ partition: TopicPartition) -> Bool {
        failingSince[partition].map { loop.now - $0 >= CutSelection.unreadableGracePeriod } ?? false
    }

    /// The first partition whose fetches have failed for longer than `CutSelection.unreadableGracePeriod`.
    var unreadablePartition: TopicPartition? { failingSince.keys.filter(isUnreadable).min() }

    /// The group offsets that have been read so far.
    var groupOffsets: CutAttempt.GroupOffsets {
        let snapshots = targets.compactMapValues { $0.hasCaughtUp ? $0.copy.offsetsSnapshot : nil }
        return .snapshots(
            snapshots, isComplete: snapshots.count == targets.count && unreadablePartition == nil)
    }

    var progress: [TopicPartition: CopyProgress] {
        targets.mapValues { CopyProgress($0.copy, now: loop.wallTime) }
    }

    func problem(of partition: TopicPartition) -> String? { targets[partition]?.problem }

    /// Frees memory by discarding completed transactions that the mirror no longer needs.
    ///
    /// For each partition of `__consumer_offsets`, `history` gives the first offset that is still needed. This method
    /// discards the transactions that end below that offset.
    func forgetTransactions(before history: CutHistory) {
        for (partition, target) in targets {
            let offset = history.firstNeededOffset(of: partition) ?? target.copy.position
            target.copy.forgetTransactions(endingBelow: offset)
        }
    }
}
