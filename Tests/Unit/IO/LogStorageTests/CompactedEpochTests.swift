import Bytes
import LogDirectories
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Leader epochs in compacted logs")
struct CompactedEpochTests {
    /// Returns a compacted log that has lost all batches of epoch 1, and the first batch of epoch 2.
    private func compactedLog() throws -> TestLog {
        var test = try TestLog()
        try test.append([("name", "unchanged")])
        for epoch in [0, 1, 1, 2, 2] as [LeaderEpoch] {
            try test.append([("price", "1")], epoch: epoch)
        }
        try test.close(epoch: 2)
        try test.clean()
        return test
    }

    private func copy(_ source: PartitionLog, maxBytes: Int = 1 << 20) throws -> TestLog {
        let copy = try TestLog()
        while case let offset = copy.log.logEndOffset, offset < source.logEndOffset {
            let slice = try source.read(
                from: offset, upTo: source.logEndOffset, maxBytes: maxBytes, minOneBatch: true)
            _ = try copy.log.append(
                replicated: slice.load(),
                epochStarts: source.epochStarts(from: offset, upTo: slice.end), now: 1000)
        }
        return copy
    }

    @Test func `compaction removes the first batch of a leader epoch and keeps the epoch's start`()
        throws
    {
        var test = try compactedLog()
        try test.stopAndStart()
        #expect(try test.readAll().map(\.baseOffset) == [0, 5, 6])
        #expect(test.log.epochEntries.map(\.startOffset) == [0, 2, 4])
    }

    @Test(arguments: [1, 1 << 20])
    func `a copy of a compacted log has the source's epoch starts`(maxBytes: Int) throws {
        let source = try compactedLog().log
        #expect(try copy(source, maxBytes: maxBytes).log.epochEntries == source.epochEntries)
    }

    @Test(arguments: [true, false])
    func `copied epoch starts survive a crash before the first checkpoint`(keepEverything: Bool)
        throws
    {
        let source = try compactedLog().log
        var copy = try copy(source)
        try copy.log.complete(copy.log.prepareFlush())
        try copy.crashAndStart(keepEverything: keepEverything)
        #expect(copy.log.epochEntries == source.epochEntries)
    }

    @Test func `compacted epoch starts survive a power loss during a checkpoint`() throws {
        var test = try compactedLog()
        try test.append([("price", "2")], epoch: 3)
        _ = try test.log.prepareCheckpoint()
        try test.system.syncDirectory(TestLog.directory)
        try test.crashAndStart()
        #expect(test.log.epochEntries.prefix(3).map(\.startOffset) == [0, 2, 4])
    }

    @Test func `a checkpoint that stages the leader epochs syncs nothing on the calling thread`()
        throws
    {
        var test = try compactedLog()
        try test.checkpoint()
        try test.append([("price", "2")], epoch: 3)
        let (system, before) = (test.system, (test.system.syncs, test.system.directorySyncs))
        let request = try #require(try test.log.prepareCheckpoint(stagesEpochs: true))
        #expect((system.syncs, system.directorySyncs) == before)
        try request.sync(on: system)
        let synced = (system.syncs, system.directorySyncs)
        test.log.flushCompleted(request)
        #expect((system.syncs, system.directorySyncs) == synced)
        // The rename is not durable yet.
        #expect(test.log.recoveryPoint == 7 && test.log.needsCheckpoint)
        try test.append([("price", "3")], epoch: 4)
        try test.log.complete(test.log.prepareFlush())
        #expect(test.log.recoveryPoint == 8)
    }

    @Test(arguments: 0..<30)
    func `all epoch starts survive a power loss at any step of staging the leader epochs`(
        steps: Int
    )
        throws
    {
        var test = try compactedLog()
        try test.append([("price", "2")], epoch: 3)
        try test.log.complete(test.log.prepareFlush())
        test.system.stepsUntilCrash = steps
        for _ in 0..<2 {
            try? test.log.complete(test.log.prepareCheckpoint(stagesEpochs: true))
            test.save()
        }
        if steps == 29 { #expect(test.saved.recoveryPoint == 8) }
        try test.crashAndStart()
        #expect(test.log.epochEntries.map(\.startOffset) == [0, 2, 4, 7])
    }

    @Test func `a staged leader epoch file does not replace a newer file`() throws {
        var test = try compactedLog()
        try test.append([("price", "2")], epoch: 3)
        let request = try test.log.prepareCheckpoint(stagesEpochs: true)
        let batch = RecordBatchBuilder.emptyBatch(at: 20, leaderEpoch: 5, timestamp: 1000)
        _ = try test.log.append(
            replicated: batch, epochStarts: [.init(epoch: 4, startOffset: 10)], now: 1000)
        try test.log.complete(request)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.epochEntries.map(\.startOffset) == [0, 2, 4, 7, 10, 20])
    }

    @Test func `recovery does not restore a truncated epoch that lies in an offset gap`() throws {
        var test = try TestLog()
        try test.append([("a", "1")], epoch: 5)
        try test.append([("a", "2")], epoch: 6)
        try test.checkpoint()
        try test.log.truncate(to: 1, now: 1000)
        test.save()
        let batch = RecordBatchBuilder.emptyBatch(at: 9, leaderEpoch: 7, timestamp: 1000)
        _ = try test.log.append(replicated: batch, now: 1000)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.epochEntries.map(\.epoch) == [5, 7])
    }

    @Test func `an append ignores epoch starts that contradict its batches`() throws {
        let source = try compactedLog().log
        let copy = try TestLog()
        let slice = try source.read(from: 0, upTo: 6, maxBytes: 1 << 20, minOneBatch: true)
        let starts = [(7, 2), (1, -5), (0, 3), (1, 9)] as [(LeaderEpoch, Offset)]
        _ = try copy.log.append(
            replicated: slice.load(), epochStarts: starts.map { .init(epoch: $0, startOffset: $1) },
            now: 1000)
        #expect(copy.log.epochEntries.map(\.startOffset) == [0, 5])
    }
}
