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
        /// The IDs of the log copies that the backup has replaced for a harmless reason since the previous restore
        /// point.
        ///
        /// The backup sometimes copies a partition again from the beginning, and gives the new copy a new ID. The
        /// reason can be harmless, such as a compaction of the source log. If the reason is a truncation of the source
        /// log, the old copy's ID is not added to this set.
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

    /// The comparisons that must wait because the backup is still copying a partition again. The key is the log ID of
    /// the new, incomplete copy. The value lists the earlier copies of that partition, which are compared with the new
    /// copy once it is complete.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// The older backups that contain records that the source cluster has lost, grouped by topic. Each element is a
    /// backup of one partition. If a partition has several such backups, only the backup that covers the most offsets
    /// is listed.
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
        // A partition that is shorter in `new` than in `old` suggests that records were lost, but only if `new` read
        // the partition after `old` did. `isLater` is true if this order is certain.
        //
        // Within one backup chain (a full backup and its increments), the order is always certain. With two chains, the
        // old chain keeps running during the new chain's full backup, so `old` can hold newer records than `new`. In
        // that case, the order is certain only if the new chain started to copy the partition after `old` was taken.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Leave the offsets below the log start offset of the new restore point out of the comparison. The
                // source cluster has deleted the records at these offsets, and the backup's event history
                // (`BackupTimeline`) reports that deletion separately.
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
