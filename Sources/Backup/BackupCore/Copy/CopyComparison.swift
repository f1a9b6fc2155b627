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
        /// The backed-up batches that the backup can no longer look up in the leader's log, because the leader has
        /// compacted that log. The backup cannot tell whether the leader has lost these batches.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// The maximum number of earlier backups of a partition that can wait for a comparison.
    ///
    /// When the backup copies a partition again, it compares the new copy with the earlier backups to detect lost
    /// records. These comparisons must wait until the new copy is complete. If the limit is exceeded, only the oldest
    /// backups are compared.
    private static let openCopiesMax = 16

    /// The earlier backup copies that still have to be compared with a new copy of the same partition. The key is the
    /// log ID of the new copy. The new copy is still incomplete, so the comparison waits for a later restore point.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// For each topic, the earlier backups that still contain records that the source cluster has lost. The list has
    /// one entry for each affected partition. If a partition has several such backups, the entry is the backup that
    /// covers the most offsets.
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
        // If a partition is shorter in the new restore point than in the old restore point, the partition may have lost
        // records. There is an exception if the restore points belong to different backup chains (a chain is a full
        // backup with its incremental backups). The old chain keeps running during the new chain's full backup, so the
        // old chain can be slightly ahead. In that case, a shorter partition proves a loss only if the new chain
        // started to copy the partition after the old chain's last restore point.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Do not compare the offsets below the partition's log start offset in the new restore point. The
                // source cluster has deleted those records, and the backup's event history (`BackupTimeline`) reports
                // that deletion separately.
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
