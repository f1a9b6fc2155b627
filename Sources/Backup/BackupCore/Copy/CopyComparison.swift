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
        /// The logs that the backup has started to copy again from the beginning since the previous restore point, for
        /// example because of compaction. These restarts do not mean that the source cluster has lost records. A
        /// restart that was caused by a truncation of the source log is not listed.
        var repeatedLogs: Set<LogID> = []
        /// For each partition, the batches that are in the backup but that the partition's leader has lost. When the
        /// backup copies a partition again, it detects a loss by checking whether the leader still has the last batch
        /// of each earlier copy.
        var lostBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
        /// The backed-up batches for which the backup cannot tell whether the leader has lost them. The leader has
        /// compacted its log, so a batch can be missing from that log without any data loss.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// The maximum number of earlier copies of one partition that can wait for a comparison.
    ///
    /// The backup sometimes copies a partition again from the beginning, for example after compaction. Once the new
    /// copy is complete, the backup compares it with the earlier copies to detect lost records. If too many earlier
    /// copies are waiting, the backup compares only the oldest copies.
    private static let openCopiesMax = 16

    /// The comparisons that must wait because the backup is still copying a partition again. The key is the log ID of
    /// the new, incomplete copy. The value lists the earlier copies of that partition, which are compared with the new
    /// copy once it is complete.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// The earlier backup copies that contain records that the source cluster has since lost, grouped by topic. Each
    /// affected partition contributes one copy. If several copies of a partition contain lost records, the copy with
    /// the most offsets is chosen.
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
        // If a partition is shorter in the new restore point than in the old restore point, records may have been lost.
        // This conclusion is valid only if the new restore point's copy of the partition is really the later copy.
        //
        // That is always true within one backup chain (a full backup and its increments). Two chains overlap in time,
        // however: the old chain keeps running during the new chain's full backup, and can be slightly ahead. For
        // different chains, check that the new chain started to copy the partition after the old restore point was
        // taken.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Compare only the offsets that the partition still had at the new restore point. The source cluster
                // has deleted the records below the log start offset. The backup reports that deletion separately, in
                // its event history (`BackupTimeline`).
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
