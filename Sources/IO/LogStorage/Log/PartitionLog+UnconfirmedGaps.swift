public import LogDirectories
internal import LogIntegrity
public import Model

/// The methods that resolve unexplained offset gaps (docs/design/storage.md).
///
/// A log that was opened without its manifest file cannot determine whether a gap comes from compaction or from a lost
/// segment. The caller must check whether another replica has records in the gap. If so, the caller calls
/// `markMissing`. If no gap has lost records, the caller calls `confirmGaps`.
extension PartitionLog {
    /// True if the log may have offset gaps that must still be compared with another replica, because they could be
    /// lost segments. `confirmGaps` clears the value. Reading this value does not examine the segments.
    public var needsGapConfirmation: Bool { local.unconfirmedOffsets != nil }

    /// The offset gaps whose cause is still unknown. If a log is opened without its manifest file, a gap between
    /// segments can come from compaction or from a lost segment. Such a gap stays in this list until it has been
    /// compared with another replica. `health.unconfirmedGaps` reports this value.
    var unconfirmedGaps: [Range<Offset>] {
        guard let offsets = local.unconfirmedOffsets else { return [] }
        var gaps: [Range<Offset>] = []
        // Offsets can also be missing before the first segment. Count these offsets as a gap, unless retention or
        // DeleteRecords has removed them.
        let first = segments[0].baseOffset
        if remoteStartOffset == nil, logStartOffset == first, offsets.lowerBound < first,
            first <= offsets.upperBound, local.manifest.head.startOffset < first
        {
            gaps.append(max(offsets.lowerBound, local.manifest.head.startOffset)..<first)
        }
        for segment in segments.dropLast() where !segment.isMissing {
            let start = max(segment.recordsEnd, logStartOffset)
            guard start < segment.nextOffset, segment.nextOffset <= offsets.upperBound else {
                continue
            }
            gaps.append(start..<segment.nextOffset)
        }
        return gaps
    }

    /// Marks the log's offset gaps as harmless, which means that they were not caused by lost segment files. The log
    /// then stops reporting these gaps in `unconfirmedGaps`.
    public func confirmGaps() throws(LogError) {
        guard needsGapConfirmation else { return }
        local.unconfirmedOffsets = nil
        if isOnDisk { try local.storeManifestIfPossible(by: .nextCheckpoint) }
    }

    /// Records that an offset gap between segments is a real loss of records. Call this method if another replica has
    /// records in one of the `unconfirmedGaps`.
    ///
    /// The method marks the gap that ends at `offsets.upperBound`, and does nothing if the log no longer has that gap.
    /// Blocks on disk I/O.
    public func markMissing(_ offsets: Range<Offset>, now: Timestamp) throws(LogError) {
        try checkOpen()
        guard let gap = unconfirmedGaps.first(where: { $0.upperBound == offsets.upperBound }) else {
            return
        }
        var start = segments[segmentIndex(for: gap.lowerBound)].recordsEnd
        if gap.upperBound == segments[0].baseOffset {
            start = max(gap.lowerBound, offsets.lowerBound)
            logStartOffset = start
            copyStartOffsetToManifest()
        }
        try insertPlaceholder(for: start..<gap.upperBound, now: now)
        local.spansChanged(in: start..<gap.upperBound)
    }
}
