public import Model
internal import Ports
internal import ProducerState

/// Corruption handling in `PartitionLog`: selecting segments to verify and starting repairs.
extension PartitionLog {
    /// Returns an integrity scan for the first non-empty segment that starts at or above `offset`. The whole segment
    /// must be below `bound`, the checkpointed recovery point and the durable offset; otherwise the result is nil. The
    /// active segment therefore qualifies only if it has had no recent appends. Missing records need only be below
    /// `bound`.
    public func scan(from offset: Offset, below bound: Offset) -> SegmentIntegrityScan? {
        let limit = min(bound, minCheckpointedRecoveryPoint, durableOffset)
        let segment = segments.first {
            $0.baseOffset >= offset
                && ($0.size > 0 || $0.isMissing && $0.nextOffset > logStartOffset)
        }
        guard let segment, segment.nextOffset <= (segment.isMissing ? bound : limit) else {
            return nil
        }
        return SegmentIntegrityScan(segment, isSealed: segment !== active, epochs: epochs)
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

    private func segment(of scan: SegmentIntegrityScan) -> Segment? {
        segments.first {
            $0.baseOffset == scan.baseOffset && $0.nextOffset == scan.nextOffset
                && $0.size == scan.size
        }
    }

    /// Starts to repair a corrupt segment, rolling it first if it is the active segment. No segment is deleted or
    /// compacted during the repair. Returns nil if the segment is no longer part of the log or another job is running.
    ///
    /// - Parameters:
    ///   - isCompacted: true if any replica may have compacted the segment. See `SegmentRepairTask`.
    ///   - acceptsLoss: true to replace missing records with an empty batch, and to abort the transactions whose
    ///     markers are missing.
    public func beginRepair(
        _ scan: SegmentIntegrityScan, isCompacted: Bool = false, acceptsLoss: Bool = false,
        now: Timestamp
    ) throws(LogError) -> SegmentRewriteJob? {
        try checkOpen()
        guard cleaning == nil, let segment = segment(of: scan) else { return nil }
        let isCompacted = isCompacted || self.isCompacted(from: segment.baseOffset)
        if segment.isMissing {
            let task = try repairTask(
                for: segment, isCompacted: isCompacted, acceptsLoss: acceptsLoss, now: now)
            cleaning = SegmentRewriteJob(task, on: fileSystem)
            return cleaning
        }
        if segment === active { try roll(now: now) }
        let source = CleaningPlan.SourceSegment(
            baseOffset: segment.baseOffset, nextOffset: segment.nextOffset, size: segment.size,
            path: segment.path(.log), indexEntries: segment.offsetIndex.count)
        let job = SegmentRewriteJob(
            SegmentRepairTask(
                source, isCompacted: isCompacted,
                aborted: try segment.storedAbortedTransactions(), in: directory, epochs: epochs,
                indexInterval: configuration.indexIntervalBytes, on: fileSystem),
            on: fileSystem)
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
