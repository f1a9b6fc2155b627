internal import Model

/// The comparison of each partition in a new restore point with the earlier backup copies of that partition, which
/// detects records that the source cluster has lost (docs/design/backup.md).
///
/// The comparison with an earlier copy has one of three results: the new copy continues the history of the earlier
/// copy, the partition has returned to an earlier state (a *rewind*), or the comparison stays *open* until a later
/// point because the new copy is incomplete.
struct CopyComparison {
    /// The changes to the source cluster's logs that the backup has detected since the previous restore point, such as
    /// backed-up batches that the leaders have lost or compacted.
    struct Evidence {
        /// The logs that the backup has copied again from the beginning since the previous restore point, although the
        /// logs were not truncated. Compaction is one reason for such a repeated copy. A repeated copy does not
        /// indicate that the source cluster has lost records.
        var repeatedLogs: Set<LogID> = []
        /// The backup checks whether each leader still has the last batch of each earlier backup of its partition. This
        /// property holds the batches that the leader no longer has, by partition.
        var lostBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
        /// The backup checks whether each leader still has the last batch of each earlier backup of its partition. This
        /// property holds the batches for which that check is impossible, because the leader has compacted its log.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// The maximum number of earlier backup copies of one partition that can wait for a later comparison. Beyond this
    /// limit, the newest copies are dropped.
    private static let openCopiesMax = 16

    /// The earlier backups of each partition whose new backup is still incomplete. The comparison of the earlier
    /// backups with the new backup must wait for a later restore point. The dictionary key is the log ID of the new
    /// backup.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// The partitions whose log in the source cluster has returned to an earlier state, grouped by topic. The array has
    /// one element for each such partition. That element describes the largest earlier backup of the partition that
    /// contains records which the source cluster has lost.
    private(set) var rewound: [Identifier: [EarlierCopy]] = [:]

    init(of new: WrittenPoint, after old: WrittenPoint?, _ evidence: Evidence) {
        guard let old,
            old.chain != new.chain || old.state.logs != new.state.logs
                || !old.state.earlierCopies.isEmpty
        else { return }
        let newTopics = new.state.partitionsByTopic
        for (topic, earlier) in old.state.partitionsByTopic {
            guard let later = newTopics[topic], later[0].log.topicID == earlier[0].log.topicID
            else { continue }
            for (earlier, later) in zip(earlier, later) {
                compare(later, in: new, with: earlier.id, in: old, evidence)
            }
            for removed in earlier.dropFirst(later.count) {
                rewound[topic, default: []] += old.largestCopies(of: [removed])
            }
        }
    }

    private mutating func compare(
        _ later: RestorePoint.Partition, in new: WrittenPoint, with earlier: LogID,
        in old: WrittenPoint, _ evidence: Evidence
    ) {
        let (partition, offsets) = (later.log.partition, later.cut.offsets)
        let isSameChain = old.chain == new.chain
        let hasDiverged =
            isSameChain && later.id != earlier && !evidence.repeatedLogs.contains(earlier)
        let isUnread = new.state.unreadPartitions[partition] != nil
        let gaps = new.state.gaps(of: later.id, within: offsets)
        // A partition that is shorter in the new restore point than in the old restore point may have lost records.
        // However, an old backup chain keeps running while a new chain makes its full copy, so the old chain can be
        // slightly ahead. Across chains, a shorter partition therefore proves a loss only if the new chain started to
        // copy the partition after the old chain's last restore point.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Exclude the offsets below the log start offset from the comparison, because the `BackupTimeline`
                // records their deletion as a separate event.
                copy.offsets = copy.offsets.clamped(to: offsets.lowerBound..<Offset(.max))
                let isContained =
                    isUnread
                    && copy.offsets.upperBound <= undecided.last?.offsets.upperBound ?? .zero
                if !copy.offsets.isEmpty, !isContained { undecided.append(copy) }
                continue
            }
            let isShorter = isLater && offsets.upperBound < copy.offsets.upperBound
            let lacksBatch = copy.lastBatch.flatMap {
                evidence.lostBatches[partition]?.contains($0)
            }
            if hasDiverged || isShorter || lacksBatch == true,
                copy.offsetCount >= lost?.offsetCount ?? 0
            {
                lost = copy
            }
        }
        if !undecided.isEmpty { open[later.id] = Array(undecided.prefix(Self.openCopiesMax)) }
        if let lost { rewound[partition.topic, default: []].append(lost) }
    }
}
