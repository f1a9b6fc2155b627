public import Model
internal import Ports
internal import Records

/// Maintenance of the marker files from which `OffsetGaps` decides whether a gap is valid.
///
/// The file `.martlet_compacted.END` covers the gaps within segments. The file is durable before the log's first
/// copied gap is written. A later change of its offset becomes durable with the flush of the batches that caused the
/// change, so copying a compacted log does not block on one directory sync per fetch. The log's own compaction needs no
/// such file, because it changes only segments below the checkpointed recovery point.
extension PartitionLog {
    private static let compactedMarker = ".martlet_compacted"

    /// Returns true if this log, or a log from which it was copied, is known to be compacted at or above `offset`. The
    /// result does not depend on the topic's current `cleanup.policy`.
    public func isCompacted(from offset: Offset) -> Bool {
        gaps.isCompacted(from: offset, cleanedUpTo: cleanedUpTo)
    }

    /// Finds the marker file among `names`. A power failure during a rename may have left an older marker file too.
    func loadCompactedMarker(_ names: [String]) throws(LogError) {
        let ends = names.filter { $0.hasPrefix(Self.compactedMarker) }.compactMap { name in
            let end = Offset(Int64(name.dropFirst(Self.compactedMarker.count + 1)) ?? .max)
            return Self.compactedMarkerName(end) == name ? end : nil
        }.sorted()
        for older in ends.dropLast() { try removeIfPresent(compactedMarkerPath(older)) }
        gaps.markedEnd = ends.last
    }

    /// Records that the batch which ends at `end` follows a valid gap. Call this before the batch is written. Blocks
    /// briefly on disk I/O, once per log.
    func recordGap(beforeBatchEndingAt end: Offset) throws(LogError) {
        try ensureFilesExist()
        if end > gaps.markedEnd ?? .none { try moveCompactedMarker(to: end) }
        guard !gaps.isMarkerDurable else { return }
        try syncDirectory()
        gaps.isMarkerDurable = true
    }

    /// Durably records valid gaps between segments.
    func recordGaps(betweenSegments ranges: [Range<Offset>]) throws(LogError) {
        guard !ranges.isEmpty else { return }
        let markers = ranges.map { SegmentMarker(.offsetGap, $0) }
        for marker in markers { try marker.create(in: directory, on: fileSystem) }
        try syncDirectory()
        gaps.afterSegments.formUnion(markers)
    }

    /// Durably records the gaps that the log has accepted without a marker file, because a later startup may lack the
    /// evidence for them.
    func recordAcceptedGaps() throws(LogError) {
        try recordGaps(
            betweenSegments: segments.dropLast().filter {
                !$0.isMissing && $0.recordsEnd < $0.nextOffset
                    && $0.nextOffset > syncedSegments?.upperBound ?? .none
                    && gaps.explainedEnd(from: $0.recordsEnd) < $0.nextOffset
            }.map { $0.recordsEnd..<$0.nextOffset })
        guard gaps.firstUnconfirmed == nil, let end = gaps.recoveredEnd else { return }
        if end > gaps.markedEnd ?? .none {
            try recordGap(beforeBatchEndingAt: end)
            if flushState.directorySynced < flushState.directoryChanges { try syncDirectory() }
        }
        gaps.recoveredEnd = nil
    }

    /// Records the gaps of the active segment, for a log that is about to lose its checkpoint entries. The gaps within
    /// a sealed segment need no record, because the next segment confirms them. Blocks on disk I/O.
    func recordGapsOfActiveSegment() throws(LogError) {
        guard active.size > 0 else { return }
        var scanner = BatchScanner(
            try active.file(), from: 0, to: active.size, window: LogLimits.replayWindow)
        var expected = active.baseOffset
        while let header = try scanner.header() {
            if header.baseOffset > expected {
                gaps.recoveredEnd = min(header.nextOffset, logEndOffset)
            }
            expected = header.nextOffset
            scanner.skip(header)
        }
        try recordAcceptedGaps()
    }

    /// Removes the evidence for the gaps above `end`, where the log now ends, so that the evidence cannot hide damage
    /// in new batches. The next flush or roll makes the change durable.
    func forgetGaps(above end: Offset) throws(LogError) {
        gaps.recoveredEnd = gaps.recoveredEnd.map { min($0, end) }
        if end <= gaps.firstUnconfirmed ?? .none { gaps.firstUnconfirmed = nil }
        let obsolete = gaps.afterSegments.filter { $0.first >= min(end, active.baseOffset) }
        try removeMarkers(obsolete)
        if !obsolete.isEmpty { flushState.directoryChanges += 1 }
        guard end < gaps.markedEnd ?? .none else { return }
        do throws(LogError) {
            try moveCompactedMarker(to: end)
        } catch {
            // Truncation and startup must work on a full disk. An offset that is too high never rejects a valid gap.
            guard error.isNoSpace else { throw error }
        }
    }

    private func moveCompactedMarker(to end: Offset) throws(LogError) {
        let (old, new) = (gaps.markedEnd.map { compactedMarkerPath($0) }, compactedMarkerPath(end))
        try onDisk { () throws(FileError) in
            if let old, fileSystem.exists(old) { return try fileSystem.rename(old, to: new) }
            gaps.isMarkerDurable = false
            try fileSystem.open(new, .create).close()
        }
        gaps.markedEnd = end
        flushState.directoryChanges += 1
    }

    private func compactedMarkerPath(_ end: Offset) -> String {
        PathName.join(directory, Self.compactedMarkerName(end))
    }

    /// A name without an offset covers the whole log. Opening the log adds the offset.
    private static func compactedMarkerName(_ end: Offset) -> String {
        end == Offset(.max) ? compactedMarker : "\(compactedMarker).\(end.rawValue)"
    }
}
