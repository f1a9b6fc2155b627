internal import Model

/// The evidence about the offset gaps of one log, and the only place that decides whether a gap is valid (decision
/// 0141).
///
/// Compaction leaves gaps, and so does copying a compacted log. A flipped bit in a base offset and the lost end of a
/// segment look the same. The size of a gap proves nothing, so a log records its gaps when it creates them.
struct OffsetGaps {
    /// The assessment of a gap that neither the following batches nor the next segment contradict.
    enum Verdict {
        case valid
        /// The log has never copied a gap, so the base offset after the gap is corrupt.
        case corrupt
        /// Either the base offset is corrupt, or the batch was never synced and a power failure has lost the update of
        /// the marker file. Only another replica can resolve this.
        case unconfirmed
    }

    /// The end offset of the last batch that is recorded to follow a gap. Nil if the log has no such marker file.
    var markedEnd: Offset?
    /// True if this process has synced the directory entry of that marker file.
    var isMarkerDurable = false
    /// The markers of the gaps between a segment's last batch and the next segment.
    var afterSegments: Set<SegmentMarker> = []

    /// The end offset of the last batch that recovery has accepted after a gap.
    var recoveredEnd: Offset?
    /// The start of the first gap whose verdict is `unconfirmed`.
    var firstUnconfirmed: Offset?

    /// True if the marker files and the checkpoints may not describe the log, for example because Apache Kafka has
    /// written the log. Recovery then accepts and records the gaps that it finds.
    private var isHistoryUnknown = false
    /// The highest offset that the checkpoint files had for the log when it was opened.
    private var checkpointedEnd = Offset.zero

    init() {}

    init(_ history: LogCheckpointState, highWatermark: Offset) {
        isHistoryUnknown = history.allowsOffsetGaps || history.wasUsedByKafka
        checkpointedEnd = max(history.recoveryPoint, history.cleanedUpTo, highWatermark)
    }

    /// Assesses the gap before the batch that ends at `end`. A batch cannot make the log look longer if the log is
    /// known to have reached that offset.
    func verdict(beforeBatchEndingAt end: Offset) -> Verdict {
        if isHistoryUnknown || end <= max(checkpointedEnd, markedEnd ?? .zero) { return .valid }
        return markedEnd == nil ? .corrupt : .unconfirmed
    }

    /// Returns true if recovery may continue across the gap between two segments. `markedEnd` is no evidence here,
    /// because a power failure can lose the end of a segment while a compacted log is being copied.
    func isValid(betweenSegments gap: Range<Offset>, cleanedUpTo: Offset) -> Bool {
        isHistoryUnknown || gap.upperBound <= max(cleanedUpTo, explainedEnd(from: gap.lowerBound))
    }

    /// Returns the offset that the recorded gaps reach, starting at `recordsEnd`, the end of a segment's last batch.
    func explainedEnd(from recordsEnd: Offset) -> Offset {
        var end = recordsEnd
        while let gap = afterSegments.filter({ $0.offsets.contains(end) }).max() {
            end = gap.offsets.upperBound
        }
        return end
    }

    /// Returns true if this log, or a log from which it was copied, is known to be compacted at or above `offset`.
    func isCompacted(from offset: Offset, cleanedUpTo: Offset) -> Bool {
        offset < max(cleanedUpTo, markedEnd ?? .zero)
    }
}
