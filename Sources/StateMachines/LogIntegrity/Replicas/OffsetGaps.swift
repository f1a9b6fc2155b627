public import Model
public import Records

extension [RecordBatchHeader] {
    /// Returns the end offset of the last batch that has an offset gap, or nil if no batch has a gap. A gap can lie
    /// before a batch or inside a batch, because compaction also removes single records.
    ///
    /// - Parameters:
    ///   - logEnd: The end of the log to which these batches are appended.
    ///   - limit: Gaps at or above this offset are ignored.
    public func endOfLastGap(after logEnd: Offset, below limit: Offset = Offset(.max)) -> Offset? {
        var (expected, end) = (logEnd, Offset?.none)
        for header in self where expected < limit {
            if header.baseOffset > expected || header.recordCount <= header.lastOffsetDelta {
                end = header.nextOffset
            }
            expected = header.nextOffset
        }
        return end
    }
}
