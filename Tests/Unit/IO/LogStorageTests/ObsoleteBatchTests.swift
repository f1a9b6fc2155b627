import Bytes
import LogDirectories
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Empty batches that earlier builds have retained for leader epochs")
struct ObsoleteBatchTests {
    /// Returns a log without a dirty section. The offsets 1, 2 and 4 have obsolete batches.
    private func logWithObsoleteBatches() throws -> TestLog {
        var test = try TestLog()
        func appendEmptyBatch(_ epoch: LeaderEpoch) throws {
            let batch = RecordBatchBuilder.emptyBatch(
                at: test.log.logEndOffset, leaderEpoch: epoch, timestamp: 1000)
            _ = try test.log.append(replicated: batch, now: 1000)
        }
        try test.append([("a", "1")])
        try appendEmptyBatch(1)
        try appendEmptyBatch(2)
        try test.append([("b", "1")], epoch: 2)
        try appendEmptyBatch(3)
        try test.append([("c", "1")], epoch: 3)
        try test.close(epoch: 3)
        test.saved.cleanedUpTo = 6
        try test.stopAndStart()
        return test
    }

    private func consumedOffsets(of log: PartitionLog, from start: Offset, upTo end: Offset) throws
        -> [Offset]
    {
        var (offset, found) = (start, [Offset]())
        while offset < end {
            let slice = try log.readWithoutObsoleteBatches(
                from: offset, upTo: end, maxBytes: 1 << 20, minOneBatch: true)
            try #require(!slice.isEmpty)
            var batches = RecordBatchSequence(try slice.load())
            while let batch = try batches.next() {
                found.append(batch.baseOffset)
                offset = batch.nextOffset
            }
        }
        return found
    }

    @Test func `a consumer receives no obsolete batch before the compaction`() throws {
        let log = try logWithObsoleteBatches().log
        #expect(try consumedOffsets(of: log, from: 0, upTo: 7) == [0, 3, 5, 6])
        #expect(try consumedOffsets(of: log, from: 2, upTo: 7) == [3, 5, 6])
    }

    @Test func `a consumer receives an obsolete batch that ends at the high watermark`() throws {
        let log = try logWithObsoleteBatches().log
        #expect(try consumedOffsets(of: log, from: 0, upTo: 5) == [0, 3, 4])
    }

    @Test func `one compaction removes the obsolete batches of a log without a dirty section`()
        throws
    {
        var test = try logWithObsoleteBatches()
        let epochs = test.log.epochEntries
        #expect(try test.logToClean(at: 2000)?.isDue(CleanerConfig()) == true)
        try test.clean()
        #expect(try test.readAll().map(\.baseOffset) == [0, 3, 5, 6])
        #expect(try test.logToClean(at: 2000) == nil)
        #expect(test.log.epochEntries == epochs && test.log.cleanedUpTo == 6)
    }

    @Test func `the empty last batch of an active producer is not obsolete`() throws {
        var test = try TestLog()
        try test.append([("a", "1")], producer: 7, sequence: 0, epoch: 1)
        try test.append([("a", "2")], epoch: 1)
        try test.close(epoch: 1)
        try test.clean()
        try test.stopAndStart()
        #expect(try consumedOffsets(of: test.log, from: 0, upTo: 3) == [0, 1, 2])
        #expect(try test.logToClean(at: 2000) == nil)
    }
}
