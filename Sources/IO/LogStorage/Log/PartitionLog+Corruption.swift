public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
internal import ProducerState

/// Corruption handling in `PartitionLog`: selecting segments to verify, and recording the results.
extension PartitionLog {
    /// Returns an integrity scan for the first non-empty segment that starts at or above `offset`, or nil if that
    /// segment cannot be scanned yet.
    ///
    /// A segment can be scanned if it ends at or below all of these offsets: `bound`, the checkpointed recovery point,
    /// and the offset up to which the log is durable.
    public func scan(from offset: Offset, below bound: Offset) -> SegmentIntegrityScan? {
        let limit = min(bound, minCheckpointedRecoveryPoint, durableOffset)
        guard let segment = segments.first(where: { $0.baseOffset >= offset && $0.size > 0 }),
            segment.nextOffset <= limit
        else { return nil }
        return SegmentIntegrityScan(
            segment, isSealed: segment !== active, epochs: epochs, logStart: logStartOffset)
    }

    /// Like `scan(from:below:)`, but starts with the segment that contains `offset`.
    public func scan(at offset: Offset, below bound: Offset) -> SegmentIntegrityScan? {
        let place = max(offset, logStartOffset)
        return scan(from: segments[segmentIndex(for: place)].baseOffset, below: bound)
    }

    /// Rolls the active segment if it contains `offset`. The next checkpoint then covers the whole segment, so that it
    /// can be scanned even while appends continue.
    public func close(segmentAt offset: Offset, now: Timestamp) throws(LogError) {
        try checkOpen()
        if offset >= active.baseOffset { try roll(now: now) }
    }

    /// Returns true if the scanned segment is still part of the log and unchanged.
    public func containsSegment(_ scan: SegmentIntegrityScan) -> Bool { segment(of: scan) != nil }

    /// Returns the path of the segment file that contains `offset`.
    public func segmentPath(at offset: Offset) -> String {
        segments[segmentIndex(for: offset)].path(.log)
    }

    /// Records the corrupt ranges that `scan` has found so far. Reads then fail in these ranges, and lookups skip them.
    public func recordDamage(of scan: SegmentIntegrityScan) {
        guard let segment = segment(of: scan) else { return }
        for found in scan.damage { segment.damage.merge(found) }
    }

    /// Records the result of a complete scan, which supersedes the results of earlier scans of the segment.
    ///
    /// The log's manifest file may list some of the segment's batches as unverified, for example because Apache Kafka
    /// wrote them. In that case, this method replaces the segment's spans in the manifest with the results of the scan.
    public func segmentVerified(_ scan: SegmentIntegrityScan) throws(LogError) {
        guard !isClosed, let segment = segment(of: scan) else { return }
        segment.damage.removeAll(where: \.isFoundByScrubber)
        recordDamage(of: scan)
        guard segment.spans.hasUnverified, segment.damage.isEmpty,
            segment.baseOffset < local.syncedSpan.end.segment
        else { return }
        var spans = scan.computedSpans
        spans.setAborted(try segment.transactionIndex.transactions())
        (segment.spans, segment.verifiedSpans) = (spans, [])
        local.spansChanged(in: segment.offsets)
    }

    private func segment(of scan: SegmentIntegrityScan) -> Segment? {
        segments.first {
            $0.baseOffset == scan.baseOffset && $0.nextOffset == scan.nextOffset
                && $0.size == scan.size
        }
    }

    /// Rebuilds an index file that `scan` has found corrupt. Returns false if the segment has changed since the scan.
    ///
    /// Blocks on disk I/O. The scan has just verified the segment's batches, so they are normally in the page cache.
    public func rebuildIndex(at path: String, of scan: SegmentIntegrityScan, now: Timestamp)
        throws(LogError) -> Bool
    {
        guard !isClosed, let segment = segment(of: scan), segment !== active else { return false }
        let (size, nextOffset, recordsEnd) = (segment.size, segment.nextOffset, segment.recordsEnd)
        defer {
            (segment.size, segment.nextOffset, segment.recordsEnd) = (size, nextOffset, recordsEnd)
            segment.release()
        }
        if path == segment.path(.transactionIndex) {
            segment.transactionIndex = TransactionIndex(path: path, on: fileSystem, isNew: false)
            try rebuildTransactionIndexes(now: now) { $0 === segment }
            local.spansChanged(in: segment.offsets)
        } else {
            try segment.rebuildIndexes(below: nextOffset, configuration.indexIntervalBytes)
            for file in try segment.seal() {
                try syncing { () throws(FileError) in try file.sync() }
            }
        }
        return true
    }
}
