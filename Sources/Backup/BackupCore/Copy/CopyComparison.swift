internal import Model

/// Detects records that the source cluster has lost. To do so, this type compares each partition in a new restore point
/// with the earlier backup copies of that partition (docs/design/backup.md).
///
/// Each comparison has one of three results:
/// - The new copy continues the earlier copy.
/// - The partition has returned to an earlier state (a *rewind*).
/// - The new copy is incomplete, so the comparison stays *open* until a later restore point.
struct CopyComparison {
    /// The changes to the source cluster's logs that the backup has detected since the previous restore point, such as
    /// backed-up batches that the leaders have lost or compacted.
    struct Evidence {
        /// The logs that the backup has copied again from the beginning for a reason other than truncation, such as
        /// compaction. Only copies since the previous restore point are listed. Such a copy does not indicate that the
        /// source cluster has lost records.
        var repeatedLogs: Set<LogID> = []
        /// The backed-up batches that the partition's leader no longer has, by partition. To find these batches, the
        /// backup looks up the last batch of each earlier backup in the leader's log.
        var lostBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
        /// The batches of earlier backups that can no longer be compared with the leader's log, because the leader has
        /// compacted that log. The backup normally looks for these batches on the leader to detect lost records.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// To detect lost records, the backup compares each new copy of a partition with the partition's earlier copies.
    /// While the new copy is incomplete, at most this many earlier copies wait for that comparison. If there are more,
    /// only the oldest copies are compared.
    private static let openCopiesMax = 16

    /// The earlier backup copies of a log that cannot be compared with its new copy yet, because the new copy is
    /// incomplete. These comparisons wait for a later restore point. The key is the log ID of the new copy.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// For each topic, one entry for each partition that has lost records in the source cluster. The entry describes an
    /// earlier backup copy that still contains lost records. If there are several such copies, the largest is chosen.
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
                // Do not compare the offsets below the new copy's log start offset. The source cluster has deleted
                // those records, and the backup's event history (`BackupTimeline`) reports that deletion separately.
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
