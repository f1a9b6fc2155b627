import LogIntegrity
import Model
import Records
import TestSupport
import Testing

@Suite("Offset gaps in copied batches")
struct OffsetGapTests {
    /// Returns the end of the last gap after offset 10. Each batch is given by its offsets and its number of records.
    private func end(_ batches: [(Range<Offset>, Int32)], below limit: Offset = 100) throws
        -> Offset?
    {
        try batches.map { offsets, recordCount in
            var header = try RecordBatchHeader(
                RecordBatchBuilder.emptyBatch(at: offsets.lowerBound, leaderEpoch: 0, timestamp: 0))
            header.lastOffsetDelta = Int32(offsets.upperBound - offsets.lowerBound - 1)
            header.recordCount = recordCount
            return header
        }.endOfLastGap(after: 10, below: limit)
    }

    @Test func `a gap before a batch and a gap inside a batch are both found`() throws {
        #expect(try end([(10..<12, 2), (12..<15, 3)]) == nil)
        #expect(try end([(11..<12, 1), (12..<15, 3)]) == 12)
        #expect(try end([(11..<12, 1), (12..<15, 2), (15..<16, 1)]) == 15)
    }

    @Test func `a gap at or above the limit is ignored`() throws {
        #expect(try end([(12..<14, 1)], below: 10) == nil)
        #expect(try end([(12..<14, 1)], below: 11) == 14)
    }
}
