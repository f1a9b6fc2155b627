internal import Model

/// The comparison of the copies in a new restore point with the earlier copies that they replace
/// (docs/design/backup.md).
///
/// The comparison with an earlier copy has one of three results: the new copy continues the history of the earlier
/// copy, the partition has returned to an earlier state (a *rewind*), or the comparison stays *open* until a later
/// point because the new copy is incomplete.
struct CopyComparison {
    /// The changes of the source's logs that the session has found since the previous restore point, such as backed-up
    /// batches that the leaders have lost or compacted.
    struct Evidence {
        /// The logs of the previous point that were copied again for another reason than a truncation, such as
        /// compaction. Their new copies do not indicate that the source has lost records.
        var repeatedLogs: Set<LogID> = []
        /// The last batches of earlier copies that the leaders no longer have.
        var lostBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
        /// The last batches of earlier copies that cannot be compared, because the leaders have compacted the logs.
        var compactedBatches: [TopicPartition: Set<BatchFingerprint>] = [:]
    }

    /// The maximum number of earlier copies that one log keeps for a later comparison. Beyond this limit, only the
    /// oldest of these copies are kept.
    private static let openCopiesMax = 16

    /// The earlier copies that cannot be compared yet because the new copy is incomplete, keyed by the new copy's ID.
    private(set) var open: [LogID: [EarlierCopy]] = [:]
    /// For each topic, one earlier copy of each partition that has returned to an earlier state.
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
        // The old chain keeps running until the new chain has its first point, so that point can be slightly behind
        // the old chain's last point. A shorter log therefore proves a rewind only if the new chain started to copy
        // the log after the old chain's last point.
        let isLater = isSameChain || old.clockTime < later.log.startTime
        var (undecided, lost): ([EarlierCopy], EarlierCopy?) = ([], nil)
        for var copy in old.copies(of: earlier, replacedBy: later.id, inChain: new.chain) {
            if !hasDiverged, isUnread || copy.hasOffset(in: gaps) {
                // Drop the offsets below the log start offset, because the timeline records their deletion.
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
