internal import Model

/// Detects records that the source cluster has lost. To do so, this type compares each partition in a new restore point
/// with the earlier backups of that partition (docs/design/backup.md).
///
/// Each comparison has one of three results:
/// - No records were lost.
/// - The source partition has lost records that an earlier backup contains (a *rewind*).
/// - The new backup of the partition is still incomplete. The comparison stays *open*, and is repeated at a later
///   restore point.
struct CopyComparison {
    /// The findings that the backup uses to decide whether the source cluster has lost records. For example, a finding
    /// can be that a leader no longer has a batch that was backed up. The findings cover the time since the previous
    /// restore point.
    struct Evidence {
        /// The IDs of the backed-up logs that have been superseded since the previous restore point.
        ///
        /// A backed-up log is superseded when the backup copies its partition again from the beginning, for example
        /// after compaction. That alone does not indicate data loss. The set excludes logs that were superseded because
        /// of a truncation.
        var repeatedLogs: Set<LogID> = []
        /// For each partition, the batches that are in the backup but that the partition's leader has lost.
        ///
        /// For example, the backup sometimes has to copy a partition again from the beginning. It then checks whether
        /// the leader still has the last batch that was backed up before. If the leader has lost that batch, the batch
        /// is added here.
        var lostBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
        /// For each partition, the batches that are in the backup, but that the leader may have removed by compaction.
        /// The absence of such a batch from the leader's log does not prove that records were lost.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// The maximum number of earlier copies of one partition that can wait for a comparison.
    ///
    /// The backup sometimes copies a partition again from the beginning, for example after compaction. Once the new
    /// copy is complete, the backup compares it with the earlier copies to detect lost records. If too many earlier
    /// copies are waiting, the backup compares only the oldest copies.
    private static let openCopiesMax = 16

    /// The earlier backup copies of each partition that is being copied again from the beginning. The key identifies
    /// the new copy. Once the new copy is complete, the backup compares it with the earlier copies to detect lost
    /// records.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// The earlier backup copies that contain records which the source cluster has since lost, grouped by topic.
    ///
    /// The list has one copy for each affected partition. If several copies of a partition contain such records, the
    /// list has the copy with the most offsets.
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
        // A lower end offset in the restore point `new` indicates lost records only if `new` has more recent data than
        // the restore point `old`. `isLater` is true if `new` is certain to be more recent.
        //
        // That is always the case within one backup chain. Different chains can overlap in time, because the old chain
        // continues during the new chain's full backup. For different chains, check that the new chain started to copy
        // the partition after `old` was taken.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Compare only the offsets at or above the partition's log start offset in the new restore point. The
                // source cluster has deleted the earlier records, and `BackupTimeline` reports that deletion
                // separately.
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
