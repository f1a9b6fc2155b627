internal import LogCompaction
public import LogDirectories
public import Model
internal import Records

/// The methods that find *obsolete batches*, which are empty batches at the start of a leader epoch that Kafka's
/// cleaner would have removed. Earlier builds of Martlet retained such a batch for every epoch, and some clients fail
/// on these batches. An obsolete batch makes a compaction due, and consumers do not receive it in the meantime.
extension PartitionLog {
    /// The maximum number of batch headers that one call of `searchForObsoleteBatch` reads on the event loop.
    private static let searchedHeadersMax = 32

    /// Like `read`, but skips the obsolete batches at the start of the result, and ends the result before the next
    /// obsolete batch. A batch that ends at `bound` is not skipped, because the reader needs it to reach `bound`.
    public func readWithoutObsoleteBatches(
        from offset: Offset, upTo bound: Offset, maxBytes: Int, minOneBatch: Bool
    ) throws(LogError) -> LogSlice {
        var offset = offset
        while true {
            let slice = try read(
                from: offset, upTo: bound, maxBytes: maxBytes, minOneBatch: minOneBatch)
            guard !slice.isEmpty, let batch = try firstObsoleteBatch(from: offset, upTo: slice.end),
                batch.nextOffset < bound
            else { return slice }
            let before = try read(
                from: offset, upTo: batch.baseOffset, maxBytes: maxBytes, minOneBatch: minOneBatch)
            guard before.isEmpty else { return before }
            offset = batch.nextOffset
        }
    }

    /// Continues the search for an obsolete batch below `end`. Returns true if the search has found such a batch.
    func searchForObsoleteBatch(below end: Offset) throws(LogError) -> Bool {
        let remaining = epochs.entries(from: max(obsoleteSearchStart, logStartOffset), upTo: end)
        for entry in remaining.prefix(Self.searchedHeadersMax) {
            guard try obsoleteBatch(at: entry) == nil else { return true }
            obsoleteSearchStart = entry.startOffset.next
        }
        return false
    }

    private func firstObsoleteBatch(from start: Offset, upTo end: Offset) throws(LogError)
        -> RecordBatchHeader?
    {
        guard start < compactedEnd else { return nil }
        // The epoch that contains `start` counts too, because `start` can lie inside that epoch's first batch.
        let containing = epochs.entries.last { $0.startOffset <= start }?.startOffset ?? start
        for entry in epochs.entries(from: max(containing, obsoleteSearchStart), upTo: end) {
            if let batch = try obsoleteBatch(at: entry), batch.nextOffset > start { return batch }
        }
        return nil
    }

    private func obsoleteBatch(at entry: LeaderEpochCache.Entry) throws(LogError)
        -> RecordBatchHeader?
    {
        guard entry.epoch > .zero, entry.startOffset < compactedEnd,
            let header = try firstHeader(from: entry.startOffset), header.recordCount == 0,
            header.baseOffset <= entry.startOffset,
            !CompactionBatchFilter.mustRetain(
                header, of: lastRecord(of: header.producerID), inRoundEndingAt: cleanedUpTo)
        else { return nil }
        return header
    }

    /// The end of the batches that this replica has compacted, or has copied from a compacted log.
    private var compactedEnd: Offset { max(cleanedUpTo, copiedGapEnd) }
}
