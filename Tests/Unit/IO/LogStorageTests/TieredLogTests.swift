import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import ProducerState
import Records
import TestSupport
import Testing

@Suite("Logs with remote segments")
struct TieredLogTests {
    /// Returns a log with three sealed segments of two records. Each segment has its own leader epoch.
    private func makeLog(seed: UInt64 = 1) throws -> TestLog {
        var test = try TestLog(seed: seed)
        for epoch in Int32(0)..<3 {
            try test.append([1, 2], epoch: LeaderEpoch(epoch))
            try test.log.roll(now: 1000)
        }
        try test.append([3], epoch: 3)
        try test.checkpoint()
        return test
    }

    private func deleteLocally(_ test: TestLog, below end: Int64) throws {
        let removal = try test.log.deleteUploadedSegments(
            below: Offset(end), age: nil, bytes: 0, highWatermark: test.log.logEndOffset, now: 1000)
        try removal?.perform(on: test.system)
    }

    @Test func `local retention deletes only segments that are completely uploaded`() throws {
        let test = try makeLog()
        try deleteLocally(test, below: 5)
        #expect(test.log.logStartOffset == 4)
        #expect(test.log.earliestOffset == 0)
        #expect(test.log.epoch(at: 1) == 0)
    }

    /// KAFKA-20091. `RemoteLogTests` tests the same boundary for remote segments.
    @Test func `a local segment expires only when it is older than the local retention time`()
        throws
    {
        var test = try TestLog()
        for time: Int64 in [499, 500] {
            try test.append([1], time: time)
            try test.log.roll(now: 1000)
        }
        _ = try test.log.deleteUploadedSegments(
            below: 2, age: .milliseconds(500), bytes: nil, highWatermark: 2, now: 1000)
        #expect(test.log.logStartOffset == 1)
    }

    /// Apache Kafka 4.3 keeps such a segment on disk (KAFKA-20609).
    @Test func `local retention uses the modification time of a segment with a future timestamp`()
        throws
    {
        var test = try TestLog()
        test.system.now = 1000
        try test.append([1], time: 1_000_000)
        func applyLocalRetention(at now: Timestamp) throws {
            _ = try test.log.deleteUploadedSegments(
                below: 1, age: .milliseconds(500), bytes: nil, highWatermark: 1, now: now)
        }
        try applyLocalRetention(at: 1500)
        #expect(test.log.sealedSegments.isEmpty && test.log.logStartOffset == 0)
        try applyLocalRetention(at: 1501)
        #expect(test.log.logStartOffset == 1)
        #expect(test.log.earliestOffset == 0)
    }

    @Test(arguments: UInt64(1)...20)
    func `a power failure after local retention keeps the log start and the leader epochs`(
        seed: UInt64
    )
        throws
    {
        var test = try makeLog(seed: seed)
        try deleteLocally(test, below: 4)
        try test.crashAndStart()
        #expect(test.log.earliestOffset == 0)
        #expect(test.log.epochEntries.map(\.startOffset) == [0, 2, 4, 6])
        #expect(test.log.health.missingRanges.isEmpty)
    }

    @Test
    func
        `a lost manifest and a lowered epoch in a segment's first batch leave the remote epochs intact`()
        throws
    {
        var test = try makeLog()
        try test.log.roll(now: 1000)
        for value in 4...5 { try test.append([value], epoch: 3) }
        try deleteLocally(test, below: 4)
        try test.log.close()
        try test.removeManifest()
        let path = TestLog.directory + "/00000000000000000007.log"
        var bytes = try #require(test.system.contents(path))
        bytes[RecordBatchHeader.FieldOffset.magic - 1] ^= 2
        test.system.write(bytes, to: path)
        var configuration = LogConfiguration()
        configuration.adoptsRemoteSegments = true
        // The second startup has the manifest that the first startup has rebuilt.
        for _ in 0..<2 {
            let log = try TestLog.open(
                test.system, configuration, LogCheckpointState(logStartOffset: 0))
            #expect(log.epochEntries.map(\.startOffset) == [0, 2, 4, 6])
            #expect(log.health.damagedRanges.map(\.offsets) == [7..<8])
        }
    }

    @Test(arguments: UInt64(1)...10)
    func `a power failure right after the manifest was rebuilt keeps the remote records`(
        seed: UInt64
    ) throws {
        var test = try makeLog(seed: seed)
        try deleteLocally(test, below: 4)
        try test.checkpoint()
        try test.removeManifest()
        test.configuration.adoptsRemoteSegments = true
        test.saved.expectsManifest = true
        try test.crashAndStart(keepEverything: true)
        try test.crashAndStart()
        #expect(test.log.earliestOffset == 0)
    }

    @Test func `a batch that compaction has changed is not compared with a remote batch`() throws {
        let local = try #require(try makeLog().readAll().first)
        var (other, compacted) = (local, local)
        other.crc ^= 1
        (compacted.crc, compacted.recordCount) = (other.crc, 1)
        #expect([local, other, compacted].map(local.hasSameRecords) == [true, false, nil])
    }

    @Test func `total retention leaves the local segments alone while remote segments remain`()
        throws
    {
        var test = try makeLog()
        try deleteLocally(test, below: 2)
        test.configuration.retentionBytes = 0
        test.log.configuration = test.configuration
        #expect(try test.log.deleteOldSegments(highWatermark: 7, now: 1000) == nil)
        try test.log.advanceLogStart(to: 2)
        #expect(try test.log.deleteOldSegments(highWatermark: 7, now: 1000) != nil)
    }

    @Test
    func
        `a log without its manifest keeps its checkpointed start only if the broker has tiered storage`()
        throws
    {
        for adopts in [false, true] {
            let test = try makeLog()
            try deleteLocally(test, below: 4)
            try test.log.close()
            try test.removeManifest()
            var (history, configuration) = (
                LogCheckpointState(logStartOffset: 1), LogConfiguration()
            )
            (history.wasCleanShutdown, configuration.adoptsRemoteSegments) = (true, adopts)
            let log = try TestLog.open(test.system, configuration, history)
            #expect(log.earliestOffset == (adopts ? 1 : 4))
        }
    }

    @Test(arguments: UInt64(1)...10)
    func `a follower that restarts after a remote segment keeps the leader's epochs and producers`(
        seed: UInt64
    ) throws {
        let leader = try TestLog()
        try leader.send(7, 0)
        try leader.endTransaction(7, commit: false)
        try leader.log.roll(now: 1000)
        let segment = try #require(leader.log.sealedSegments.first)
        let source = try leader.log.uploadSource(for: segment, now: 1000)
        #expect(source.transactionIndex.count == AbortedTransaction.size)
        #expect(
            leader.log.storedSnapshot(atEndOf: segment)?.read(now: 1000) == source.producerSnapshot)
        let state = try LogContinuation(
            at: 2, leaderEpochs: source.leaderEpochs, producerSnapshot: source.producerSnapshot,
            producerExpiration: .hours(1), now: 1000)
        var follower = try TestLog(seed: seed)
        try follower.log.restart(from: state, remoteStart: 1, now: 1000)
        try follower.log.flush()
        try follower.crashAndStart()
        #expect((follower.log.earliestOffset, follower.log.logEndOffset) == (1, 2))
        #expect(follower.log.epoch(at: 1) == 0)
        #expect(follower.log.producers?.count == 1)
    }

    @Test
    func `an open transaction that began in a remote segment holds back the last stable offset`()
        throws
    {
        var leader = try TestLog()
        try leader.append([1])
        try leader.send(7, 0)
        try leader.log.roll(now: 1000)
        let segment = try #require(leader.log.sealedSegments.first)
        let source = try leader.log.uploadSource(for: segment, now: 1000)
        let state = try LogContinuation(
            at: 2, leaderEpochs: source.leaderEpochs, producerSnapshot: source.producerSnapshot,
            producerExpiration: .hours(1), now: 1000)
        let follower = try TestLog()
        try follower.log.restart(from: state, remoteStart: 0, now: 1000)
        #expect(follower.log.lastStableOffset(highWatermark: 2) == 1)
    }

    @Test
    func `a copy in another log directory indexes an aborted transaction that began remotely`()
        throws
    {
        let source = try TestLog()
        try source.send(7, 0)
        try source.log.roll(now: 1000)
        try source.endTransaction(7, commit: false)
        _ = try source.log.deleteUploadedSegments(
            below: 1, age: nil, bytes: 0, highWatermark: 1, now: 1000)
        let copy = try TestLog()
        try copy.log.truncateFully(andStartAt: 1, now: 1000)
        try copy.log.inheritRemoteSegments(of: source.log)
        let tail = try source.log.read(from: 1, upTo: 2, maxBytes: 1000, minOneBatch: true)
        _ = try copy.log.append(replicated: try tail.load(), now: 1000)
        #expect(try copy.log.abortedTransactions(from: 0, to: 1).map(\.firstOffset) == [0])
    }

    @Test func `a copy in another log directory begins at the same remote offset`() throws {
        let source = try makeLog()
        try deleteLocally(source, below: 6)
        var copy = try TestLog()
        try copy.log.truncateFully(andStartAt: 6, now: 1000)
        try copy.log.inheritRemoteSegments(of: source.log)
        try copy.log.flush()
        try copy.crashAndStart()
        #expect(copy.log.earliestOffset == 0)
        #expect(copy.log.epoch(at: 3) == 1)
    }

    @Test
    func
        `a log without its snapshots lists no aborted transactions until its producers are restored`()
        throws
    {
        var test = try TestLog()
        try test.send(7, 0)
        try test.log.roll(now: 1000)
        try test.endTransaction(7, commit: false)
        let segment = try #require(test.log.sealedSegments.first)
        let source = try test.log.uploadSource(for: segment, now: 1000)
        try deleteLocally(test, below: 1)
        try test.log.close()
        for entry in try test.system.list(TestLog.directory)
        where entry.name.hasSuffix(".snapshot") || entry.name.hasSuffix(".txnindex") {
            try test.system.remove(TestLog.directory + "/" + entry.name)
        }
        // A restart before the restoration must not hide the loss.
        try TestLog.open(test.system, test.configuration, LogCheckpointState()).close()
        test.log = try TestLog.open(test.system, test.configuration, LogCheckpointState())
        let log = test.log
        #expect(log.lacksProducerState)
        #expect(throws: LogError.self) { try log.abortedTransactions(from: 0, to: 1) }

        let state = try LogContinuation(
            at: 1, leaderEpochs: source.leaderEpochs, producerSnapshot: source.producerSnapshot,
            producerExpiration: .hours(1), now: 1000)
        try log.restoreProducers(from: state, aborted: [], now: 1000)
        #expect(try log.abortedTransactions(from: 0, to: 1).map(\.firstOffset) == [0])
        try log.flush()
        try test.crashAndStart()
        #expect(try test.log.abortedTransactions(from: 0, to: 1).map(\.firstOffset) == [0])
    }
}
