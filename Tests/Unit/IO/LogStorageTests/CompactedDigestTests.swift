import Bytes
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Digest comparison of compacted replicas")
struct CompactedDigestTests {
    /// Returns the header of a two-record batch for each of `offsets`. Batches whose offset is in `thinned` have lost
    /// their second record to compaction.
    private func headers(
        at offsets: [Int64], thinned: Set<Int64> = [], withHorizon: Set<Int64> = []
    ) throws -> [RecordBatchHeader] {
        var whole = try TestLog()
        try whole.append([0, 1], size: 40)
        let slice = try whole.log.read(from: 0, upTo: 2, maxBytes: 1, minOneBatch: true)
        let header = try RecordBatchHeader(slice.load(), at: 0)
        return offsets.map { offset in
            var header = header
            header.baseOffset = Offset(offset)
            header.crc = UInt32(offset) &* 77
            if thinned.contains(offset) {
                (header.recordCount, header.crc) = (1, header.crc &+ 1)
            }
            if withHorizon.contains(offset) {
                header.attributes = RecordBatchAttributes(
                    rawValue: header.attributes.rawValue | 0x40)
                header.crc &+= 1
            }
            return header
        }
    }

    /// Builds the digests of the offset ranges that end at `ends`, as an integrity scan would.
    private func marks(_ batches: [RecordBatchHeader], after ends: Set<Int64>) -> [RangeDigest] {
        var (marks, digest, isWhole, next): ([RangeDigest], _, _, _) = (
            [], BatchDigest(), true, Offset.zero
        )
        for batch in batches {
            if batch.baseOffset > next || !batch.hasAllRecords { isWhole = false }
            digest.add(batch)
            next = batch.nextOffset
            guard ends.contains(batch.baseOffset.rawValue) || batch == batches.last else {
                continue
            }
            marks.append(RangeDigest(end: next, digest: digest, hasAllRecords: isWhole))
            (digest, isWhole) = (BatchDigest(), true)
        }
        return marks
    }

    @Test
    func `comparing replica log digests ignores offset ranges that either replica has compacted`()
        throws
    {
        let whole = try headers(at: [0, 2, 4, 6, 8, 10])
        let compacted = [
            try headers(at: [0, 2, 4, 6, 10]), try headers(at: [6, 8, 10]),
            try headers(at: [0, 2, 4]), try headers(at: [10]),
            try headers(at: [0, 2, 4, 6, 8, 10], thinned: [2, 8]),
            try headers(at: [0, 2, 4, 6, 8, 10], withHorizon: [0, 4, 8]),
        ]
        for one in compacted + [whole] {
            for other in compacted + [whole] {
                var walk = DigestComparison(from: 0, marks: marks(one, after: [2, 6]))
                #expect(other.allSatisfy { walk.compare($0) == nil })
            }
        }
    }

    @Test
    func `comparing replica log digests detects a difference in an uncompacted offset range`()
        throws
    {
        let one = marks(try headers(at: [0, 4, 6, 8, 10]), after: [4, 8])
        var other = try headers(at: [2, 4, 6, 8, 10])
        other[3].crc ^= 1
        var walk = DigestComparison(from: 0, marks: one)
        #expect(other.compactMap { walk.compare($0) } == [6..<10])
    }

    @Test
    func `comparing replica log digests starts at the first range without deleted records`() throws
    {
        var batches = try headers(at: [0, 2, 4, 6, 8, 10])
        let local = marks(batches, after: [2, 6])
        func comparison(logStart: Offset) -> DigestComparison {
            var walk = DigestComparison(from: 0, marks: local)
            walk.skipRanges(below: logStart)
            return walk
        }
        #expect(comparison(logStart: 0).next == 0)
        #expect(comparison(logStart: 4).next == 4)
        #expect(comparison(logStart: 5).next == 8)
        #expect(comparison(logStart: 9).isDone)
        batches[4].crc ^= 1
        var walk = comparison(logStart: 1)
        #expect(walk.next == 4)
        #expect(batches[2...4].allSatisfy { walk.compare($0) == nil })
        #expect(walk.compare(batches[5]) == 8..<12)
    }
}
