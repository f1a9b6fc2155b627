public import Model
internal import Ports
internal import ProducerState

/// Corruption handling in `PartitionLog`: selecting segments to verify and starting repairs.
extension PartitionLog {
    /// Returns an integrity scan for the first non-empty segment that starts at or above `offset`, or nil if that
    /// segment cannot be scanned yet.
    ///
    /// A segment can be scanned if it ends at or below all of these offsets: `bound`, the checkpointed recovery point,
    /// and the offset up to which the log is durable. These limits do not apply to an inactive segment that is known to
    /// be damaged or missing.
    public func scan(from offset: Offset, below bound: Offset) -> SegmentIntegrityScan? {
        let limit = min(bound, minCheckpointedRecoveryPoint, durableOffset)
        let segment = segments.first {
            $0.baseOffset >= offset
                && ($0.size > 0 || $0.isMissing && $0.nextOffset > logStartOffset)
        }
        guard let segment else { return nil }
        let isRepairable = (segment.isMissing || !segment.damage.isEmpty) && segment !== active
        guard isRepairable || segment.nextOffset <= limit else { return nil }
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

    /// Records that `scan` has found no corruption in its segment. From now on, the lookup of an offset skips the
    /// corrupt bytes that the scan has found below the log start offset.
    ///
    /// The log's manifest file may list some of the segment's batches as unverified, for example because Apache Kafka
    /// wrote them. In that case, this method replaces the segment's spans in the manifest with the results of the scan.
    public func segmentVerified(_ scan: SegmentIntegrityScan) throws(LogError) {
        guard !isClosed, let segment = segment(of: scan) else { return }
        let found = scan.deletedDamage.filter { new in
            !segment.damage.contains { $0.bytes.overlaps(new.bytes) }
        }
        segment.damage = (segment.damage + found).sorted { $0.start.position < $1.start.position }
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

    /// Starts to repair a corrupt segment. If that segment is the active segment, this method first rolls the log. No
    /// segment is deleted or compacted during the repair. Returns nil if the segment is no longer part of the log, or
    /// if a compaction or another repair is running.
    ///
    /// - Parameter isCompacted: True if any replica may have compacted the segment. See `SegmentRepairTask`.

    public func beginRepair(
        _ scan: SegmentIntegrityScan, isCompacted: Bool = false, now: Timestamp
    ) throws(LogError) -> SegmentRewriteJob? {
        try checkOpen()
        guard cleaning == nil, let segment = segment(of: scan) else { return nil }
        let isCompacted = isCompacted || self.isCompacted(from: segment.baseOffset)
        if segment.isMissing {
            return try beginJob(repairTask(for: segment, isCompacted: isCompacted))
        }
        if segment === active { try roll(now: now) }
        return try beginJob(
            SegmentRepairTask(
                CleaningPlan.SourceSegment(segment), isCompacted: isCompacted,
                aborted: try segment.storedAbortedTransactions(), in: directory, epochs: epochs,
                indexInterval: configuration.indexIntervalBytes, on: fileSystem))
    }

    /// Starts a repair of the log's segments. Blocks briefly on disk I/O.
    ///
    /// The method first flushes the log and updates the log's manifest file, for two reasons:
    /// - The manifest file must list all lost offset ranges before the repair starts.
    /// - The manifest file stores the last synced position, which must not lie inside a segment that the repair
    ///   replaces. The flush moves that position to the end of the log.
    func beginJob(_ task: any SegmentRewriteTask) throws(LogError) -> SegmentRewriteJob {
        try complete(prepareFlush())
        try local.storeManifest(by: .now)
        guard local.manifest.head.syncedPoint == active.spans.end else {
            throw .file(
                FileError(
                    .noSpace, operation: "write", path: local.manifest.path,
                    reason: "No space left on device"))
        }
        let job = SegmentRewriteJob(task, local.manifest, on: fileSystem)
        cleaning = job
        return job
    }
}

extension Segment {
    /// Returns the aborted transactions in the segment's transaction index, or an empty list if the index is corrupt.
    fileprivate func storedAbortedTransactions() throws(LogError) -> [AbortedTransaction] {
        do throws(LogError) {
            return try transactionIndex.transactions()
        } catch .corruptFile {
            return []
        } catch {
            throw error
        }
    }
}
