public import LogDirectories
public import Model
internal import Records

extension PartitionLog {
    /// The maximum number of batches without client records that `timestampOfFirstRecord` skips.
    static let skippedBatchesMax = 32

    /// Returns the timestamp of the first client record in `offset..<bound`, or nil if the range has none. An offset
    /// below the log start offset is treated as the log start offset.
    ///
    /// This method reads only batch headers. The timestamp of a record in the middle of a batch is interpolated between
    /// the batch's first and largest timestamps. Transaction markers and batches that compaction has emptied are
    /// skipped. After `skippedBatchesMax` of them, the next one counts as a record. The method may block on disk I/O.
    public func timestampOfFirstRecord(
        from offset: Offset, upTo bound: Offset
    ) throws(LogError) -> Timestamp? {
        try checkOpen()
        var offset = max(offset, logStartOffset)
        var index = segmentIndex(for: offset)
        var skipped = 0
        while offset < bound, index < segments.count {
            let segment = segments[index]
            let position = try segment.position(of: offset)
            guard position < segment.size, let header = try segment.header(at: position) else {
                // Compaction may have removed the segment's last offsets.
                index += 1
                continue
            }
            guard header.baseOffset < bound else { return nil }
            if !header.isControl && header.recordCount > 0 || skipped == Self.skippedBatchesMax {
                return header.estimatedTimestamp(at: offset)
            }
            skipped += 1
            offset = header.nextOffset
        }
        return nil
    }
}

extension RecordBatchHeader {
    /// Estimates the timestamp of the record at `offset`, which must not exceed the batch's last offset.
    fileprivate func estimatedTimestamp(at offset: Offset) -> Timestamp {
        let (first, last) = (baseTimestamp.rawValue, maxTimestamp.rawValue)
        guard timestampType == .createTime, !hasDeleteHorizon, lastOffsetDelta > 0, first >= 0,
            first < last
        else { return maxTimestamp }
        let delta = min(max(0, offset.rawValue - baseOffset.rawValue), Int64(lastOffsetDelta))
        // The quotient and the remainder are scaled separately, because a producer chooses the timestamps.
        let (step, rest) = (last - first).quotientAndRemainder(dividingBy: Int64(lastOffsetDelta))
        return Timestamp(first + step * delta + rest * delta / Int64(lastOffsetDelta))
    }
}
