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

@Suite("PartitionLog recovery")
struct PartitionLogRecoveryTests {
    static let log = "/00000000000000000000.log"

    /// Builds an unsynced log with ten batches in two segments.
    func makeTest() throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(configuration)
        for value in 0..<5 { try test.append([value], time: Int64(value + 1) * 1000) }
        try test.log.roll(now: 0)
        for value in 5..<10 { try test.append([value], epoch: 2, time: Int64(value + 1) * 1000) }
        return test
    }

    func path(_ name: String) -> String { TestLog.directory + name }

    @Test func `recovery after a process crash keeps all written batches`() throws {
        var test = try makeTest()
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.recoveryReport.wasRecovered)
        #expect(test.log.recoveryReport.truncatedBytes == 0)
        #expect(test.log.logEndOffset == 10)
        #expect(test.log.durableOffset == 0, "data in the page cache is not durable")
        #expect(test.log.latestEpoch == 2)
        #expect(test.log.endOffset(of: 0) == OffsetAndEpoch(offset: 5, epoch: 0))
        #expect(try test.readAll().count == 10)
        try test.log.flush()
        #expect(test.log.durableOffset == 10)
    }

    @Test func `recovery truncates a torn batch and everything after it`() throws {
        var test = try makeTest()
        var bytes = test.system.contents(path(Self.log))!
        let size = bytes.count
        bytes.replaceSubrange(size / 5 * 2..<size, with: repeatElement(0, count: size / 5 * 3))
        test.system.write(bytes, to: path(Self.log))
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 2)
        #expect(test.log.recoveryReport.segmentsRemoved == 1)
        #expect(test.log.recoveryReport.truncatedBytes == size / 5 * 3)
        #expect(test.log.recoveryReport.firstCorruption != nil)
        #expect(test.log.latestEpoch == 0)
        #expect(test.system.contents(path(Self.log))!.count == size / 5 * 2)
        try test.append([1], epoch: 3)
        #expect(try test.readAll().count == 3)
    }

    /// The test corrupts a record (byte 70) or the last offset delta (byte 26) of one batch. That batch is in the
    /// middle (index 2) or at the end (index 4) of the segment.
    @Test(arguments: [70, 26], [2, 4])
    func `recovery keeps a corrupt batch that valid batches follow, and reports it as damage`(
        byte: Int, batch: Int
    ) throws {
        for isSynced in [true, false] {
            var test = try TestLog()
            for value in 0..<10 {
                if value == 5 { try test.log.roll(now: 0) }
                try test.append([value])
                if value == (isSynced ? batch : batch - 1) { try test.checkpoint() }
            }
            var bytes = test.system.contents(path(Self.log))!
            bytes[bytes.count / 5 * batch + byte] ^= 8
            test.system.write(bytes, to: path(Self.log))
            try test.crashAndStart(keepEverything: true)
            let damaged = Offset(Int64(batch))
            #expect(test.log.logEndOffset == 10)
            #expect(test.log.health.damagedRanges.map(\.offsets) == [damaged..<damaged.next])
            #expect(!test.log.health.isIncomplete)
        }
    }

    /// The test corrupts a record (byte 70) or the last offset delta (byte 26) of one batch. That batch is in the
    /// middle (index 2) or at the end (index 4) of the log.
    @Test(arguments: [70, 26], [2, 4])
    func `recovery keeps a corrupt batch below the recovery point in the active segment`(
        byte: Int, batch: Int
    ) throws {
        for isSynced in [true, false] {
            var test = try TestLog()
            for value in 0..<5 {
                try test.append([value])
                if value == (isSynced ? batch : batch - 1) { try test.checkpoint() }
            }
            var bytes = test.system.contents(path(Self.log))!
            bytes[bytes.count / 5 * batch + byte] ^= 8
            test.system.write(bytes, to: path(Self.log))
            try test.crashAndStart(keepEverything: true)
            let corrupt = Offset(Int64(batch))
            // Only the last batch is removed, and only if no checkpoint covers it.
            let isKept = isSynced || batch < 4
            #expect(test.log.logEndOffset == (isKept ? 5 : corrupt))
            #expect(
                test.log.health.damagedRanges.map(\.offsets)
                    == (isKept ? [corrupt..<corrupt.next] : []))
            #expect(test.log.health.isIncomplete == !isKept)
            try test.append([5])
            #expect(test.log.logEndOffset == (isKept ? 6 : corrupt.next))
        }
    }

    /// After a clean shutdown CRCs are not verified, so the replay must not trust a corrupt batch's last offset. The
    /// test flips each bit of `lastOffsetDelta` and removes the producer snapshots.
    @Test(arguments: 0..<32) func `producer state replay skips a batch with corrupt offsets`(
        bit: Int
    ) throws {
        var test = try TestLog()
        for sequence in 0..<4 { #expect(try send(Int32(sequence), to: test.log)) }
        try test.log.roll(now: 0)
        #expect(try send(4, to: test.log))
        try test.log.close()
        test.save()
        for name in test.system.names(TestLog.directory) where name.hasSuffix(".snapshot") {
            try test.system.remove(path("/" + name))
        }
        var bytes = test.system.contents(path(Self.log))!
        bytes[bytes.count / 4 + 23 + bit / 8] ^= 1 << UInt8(bit % 8)
        test.system.write(bytes, to: path(Self.log))
        test.saved.wasCleanShutdown = true
        let log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(log.logEndOffset == 5)
        #expect(try !send(4, to: log), "the batch is a duplicate")
        // A negative delta makes the header invalid, which ends the replay of its segment.
        if bit != 7 { #expect(try !send(3, to: log), "the batch follows the corrupt one") }
        #expect(try send(5, to: log))
        try log.roll(now: 0)
        #expect(try send(6, to: log))
        #expect(log.logEndOffset == 7)
    }

    /// If a crash undid a truncation, recovery removes the stale batches left at the end of the segment. Recovery does
    /// not remove a batch with a flipped bit or the batches after it, which are left for the scrubber.
    @Test(arguments: 0..<5, [100, 4096])
    func `startup does not truncate a batch with a corrupt base offset`(
        index: Int, indexInterval: Int
    ) throws {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = indexInterval
        var test = try TestLog(configuration)
        for value in 0..<5 { try test.append([value]) }
        try test.log.roll(now: 0)
        try test.append([5])
        try test.log.close()
        test.save()
        var bytes = test.system.contents(path(Self.log))!
        bytes[bytes.count / 5 * index + 6] ^= 1
        test.system.write(bytes, to: path(Self.log))
        test.saved.wasCleanShutdown = true
        let log = try TestLog.open(test.system, configuration, test.saved)
        #expect(test.system.contents(path(Self.log)) == bytes)
        var scan = try #require(log.scan(at: 0, below: 6))
        guard case .corrupt = try scan.step() else {
            Issue.record("the scan found no corruption")
            return
        }
    }

    /// Appends a producer's batch. Returns true if it was new, and false if it was a duplicate.
    private func send(_ sequence: Int32, to log: PartitionLog) throws -> Bool {
        var batch = makeBatch([1], producer: 42, producerEpoch: 0, sequence: sequence)
        if case .appended = try log.append(&batch, epoch: 0, now: 0) { return true }
        return false
    }

    /// The arguments are segment sizes that put the producer's batches in one segment or spread them over several.
    @Test(arguments: [1 << 20, 300])
    func `a producer's last five batches are detected as duplicates after a clean restart`(
        segmentBytes: Int
    ) throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = segmentBytes
        var it = try TestLog(configuration)
        func batch(_ index: Int, _ producer: ProducerID) -> RecordBatchView {
            makeBatch(
                [index, index], producer: producer, producerEpoch: 0, sequence: Int32(index * 2))
        }
        for index in 0..<7 {
            for producer in [ProducerID(1), ProducerID(2)] {
                var next = batch(index, producer)
                _ = try it.log.appendNew(&next, epoch: .zero, now: Timestamp(1000))
            }
        }
        try it.stopAndStart()
        for index in 2..<7 {
            let verdict = try it.log.checkProducer(batch(index, 2).header)
            guard case .duplicate(let known) = verdict else {
                Issue.record("batch \(index) was not detected as a duplicate")
                continue
            }
            #expect(known.firstOffset == Offset(Int64(index * 4 + 2)))
        }
        #expect(try it.log.checkProducer(batch(7, 2).header) == .append)
        #expect(throws: ProducerStateError.self) {
            try it.log.checkProducer(batch(1, 2).header)
        }
    }

    @Test func `recovery truncates trailing zeros in the active segment`() throws {
        var test = try makeTest()
        let name = path("/00000000000000000005.log")
        test.system.write(
            test.system.contents(name)! + [UInt8](repeating: 0, count: 10_000), to: name)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 10)
        #expect(test.log.recoveryReport.truncatedBytes == 10_000)
    }

    @Test func `recovery does not verify segments below the recovery point`() throws {
        var test = try makeTest()
        try test.checkpoint()
        var bytes = test.system.contents(path(Self.log))!
        bytes[bytes.count - 1] ^= 1
        test.system.write(bytes, to: path(Self.log))
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 10)
        #expect(test.log.recoveryPoint == 10)
    }

    @Test func `opening a log rebuilds missing or corrupt indexes`() throws {
        for damage in [nil, [], [1, 2, 3], [UInt8](repeating: 0xff, count: 24)] as [[UInt8]?] {
            for name in ["/00000000000000000000.index", "/00000000000000000000.timeindex"] {
                var test = try makeTest()
                try test.stopAndStart()
                let before = test.system.contents(path(name))
                if let damage {
                    test.system.write(damage, to: path(name))
                } else {
                    try test.system.remove(path(name))
                }
                try test.stopAndStart()
                #expect(try test.readAll().count == 10)
                #expect(try test.log.lookUp(3500)?.offset == 3)
                // An empty index is a valid one, only slow.
                if damage != [] { #expect(test.system.contents(path(name)) == before) }
            }
        }
    }

    @Test func `recovery accepts an index that Kafka preallocated with zeros`() throws {
        var test = try makeTest()
        try test.stopAndStart()
        for name in ["/00000000000000000005.index", "/00000000000000000005.timeindex"] {
            let zeros = [UInt8](repeating: 0, count: 8 * 12 * 100)
            test.system.write(test.system.contents(path(name))! + zeros, to: path(name))
        }
        try test.crashAndStart(keepEverything: true)
        #expect(try test.readAll().count == 10)
        #expect(try test.log.lookUp(7500)?.offset == 7)
        try test.stopAndStart()
        #expect(test.system.contents(path("/00000000000000000005.index"))!.count < 100)
    }

    @Test func `opening a log rebuilds a missing or corrupt leader epoch checkpoint`() throws {
        for damage in [nil, "", "0\n2\n0 0\n", "9\n1\n0 0\n", "0\n2\n5 5\n3 9\n"] as [String?] {
            var test = try makeTest()
            try test.stopAndStart()
            let name = path("/leader-epoch-checkpoint")
            if let damage {
                test.system.write(Array(damage.utf8), to: name)
            } else {
                try test.system.remove(name)
            }
            try test.stopAndStart()
            #expect(test.log.endOffset(of: 0) == OffsetAndEpoch(offset: 5, epoch: 0))
            #expect(test.log.endOffset(of: 1) == OffsetAndEpoch(offset: 5, epoch: 0))
            #expect(test.log.endOffset(of: 2) == OffsetAndEpoch(offset: 10, epoch: 2))
        }
    }

    @Test func `opening a log removes the leftover files of interrupted operations`() throws {
        var test = try makeTest()
        try test.stopAndStart()
        for name in [
            "00000000000000000099.log.deleted", "00000000000000000003.log.cleaned",
            "leader-epoch-checkpoint.tmp", "00000000000000000007.index",
        ] { test.system.write([1, 2, 3], to: path("/" + name)) }
        try test.stopAndStart()
        #expect(test.log.recoveryReport.repairedFiles.count == 4)
        let names = test.system.names(TestLog.directory)
        #expect(test.deletedFiles.isEmpty && !names.contains { $0.contains(".tmp") })
        #expect(!names.contains { $0.contains("0007") || $0.contains(".cleaned") })
        #expect(try test.readAll().count == 10)
    }

    @Test func `opening a log replaces the old segments with a compacted .swap segment`() throws {
        var test = try makeTest()
        try test.stopAndStart()
        let kept = makeBatch([7], at: 3, epoch: 0, time: 4000)
        let late = makeBatch([8], at: 9, epoch: 2, time: 9000)
        test.system.write(
            kept.bytes.array + late.bytes.array, to: path("/00000000000000000000.log.swap"))
        // Kafka has written the file.
        try test.removeManifest()
        test.log = try TestLog.open(
            test.system, test.configuration,
            LogCheckpointState(wasCleanShutdown: true, recoveryPoint: 10))
        #expect(try test.readAll().map(\.baseOffset) == [3, 9])
        #expect(test.log.logEndOffset == 10)
        #expect(!test.system.names(TestLog.directory).contains { $0.hasSuffix(".swap") })
    }

    @Test func `a log opens at its checkpointed start offset, even if that is beyond its end`()
        throws
    {
        var test = try makeTest()
        try test.log.close()
        test.saved = LogCheckpointState(recoveryPoint: 10, logStartOffset: 7)
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.logStartOffset == 7)
        #expect(test.log.endOffset(of: 0) == OffsetAndEpoch(offset: 7, epoch: 0))
        test.saved.logStartOffset = 50
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.logStartOffset == 50)
        #expect(test.log.logEndOffset == 50)
        try test.append([1], epoch: 4)
        #expect(try test.readAll().map(\.baseOffset) == [50])
    }

    /// Retention deletes all records, and the node crashes at each disk operation along the way. The checkpoint files
    /// predate the deletion.
    @Test(arguments: 0..<40, [true, false])
    func `a crash while retention empties the log preserves the end offset and producer state`(
        steps: Int, isPowerLost: Bool
    ) throws {
        var configuration = LogConfiguration()
        configuration.retentionBytes = 0
        var test = try TestLog(seed: UInt64(steps), configuration)
        for sequence in 0..<3 { #expect(try send(Int32(sequence), to: test.log)) }
        try test.log.flush()
        test.system.stepsUntilCrash = steps
        do {
            try test.log.deleteOldSegments(highWatermark: 3, now: 2000)?.perform(on: test.system)
            if steps > 30 { #expect(test.log.size == 0) }
        } catch is LogError {
        } catch is FileError {}
        try test.crashAndStart(keepEverything: !isPowerLost)
        #expect(test.log.logEndOffset == 3)
        #expect(!test.log.health.isIncomplete)
        #expect(test.log.producers?.entry(42)?.epoch == 0)
        try test.stopAndStart()
        #expect(test.log.logEndOffset == 3)
        #expect(test.log.producers?.entry(42)?.epoch == 0)
        #expect(try test.append([1]).firstOffset == 3)
    }

    /// A new replica has an empty log with a non-zero start offset if all of the partition's records have been deleted.
    @Test func `an empty log keeps its non-zero start offset across crashes and restarts`() throws {
        var test = try TestLog()
        try test.log.truncateFully(andStartAt: 10, now: 0)
        #expect(test.log.durableEndOffset == 0, "a power failure could lose the directory")
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 10)
        #expect(test.log.durableEndOffset == 0)
        let ticket = try #require(test.log.prepareFlush())
        try ticket.sync(on: test.system)
        #expect(test.log.flushCompleted(ticket))
        #expect(test.log.durableEndOffset == 10)
        try test.crashAndStart()
        #expect(test.log.logEndOffset == 10)
        try test.stopAndStart()
        #expect(test.log.logEndOffset == 10)
    }

    /// A lagging follower restarts its log at the leader's start offset, and crashes at each disk operation along the
    /// way.
    @Test(arguments: 0..<20, [true, false])
    func `recovery succeeds after a crash at any step of a full log truncation`(
        steps: Int, isPowerLost: Bool
    )
        throws
    {
        var test = try makeTest()
        try test.checkpoint()
        test.system.entryChangeOrder = .kept
        test.system.stepsUntilCrash = steps
        _ = try? test.log.truncateFully(andStartAt: 50, now: 0)
        try test.crashAndStart(keepEverything: !isPowerLost)
        #expect([0, 5, 10, 50].contains(test.log.logEndOffset))
        if steps == 0 { #expect(test.log.logEndOffset == 10) }
        if steps == 19 { #expect(test.log.logEndOffset == 50) }
    }

    /// Returns one message in format v0 or v1, as Kafka wrote it before 0.11.
    private func oldMessage(_ magic: UInt8) -> [UInt8] {
        let rest: [UInt8] =
            [magic, 0] + (magic == 1 ? [0, 0, 1, 2, 3, 4, 5, 6] : []) + [0, 0, 0, 1, 107]
            + [0, 0, 0, 2, 118, 118]
        return [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, UInt8(rest.count + 4), 1, 2, 3, 4] + rest
    }

    /// The log starts with a v0 or v1 message, followed by v2 batches in the same and later segments. The test covers
    /// clean and unclean shutdowns.
    @Test(arguments: [0, 1] as [UInt8], [true, false])
    func `a log with v0 or v1 messages fails to open and is not modified`(
        magic: UInt8, wasCleanShutdown: Bool
    ) throws {
        var test = try makeTest()
        try test.stopAndStart()
        try test.log.close()
        test.saved.wasCleanShutdown = wasCleanShutdown
        let young = test.system.contents(path(Self.log))!
        test.system.write(oldMessage(magic) + young, to: path(Self.log))
        let names = test.system.names(TestLog.directory)
        let files = names.map { test.system.contents(path("/" + $0)) }
        #expect(throws: LogError.oldFormat(path: TestLog.directory)) {
            try TestLog.open(test.system, test.configuration, test.saved)
        }
        #expect(test.system.names(TestLog.directory) == names)
        #expect(names.map { test.system.contents(path("/" + $0)) } == files)
        // A recreated topic with the same name gets a topic id mismatch instead.
        let next = TopicID(UUID(high: 1, low: 1))
        #expect(
            throws: LogError.topicIDMismatch(
                path: path("/partition.metadata"), found: TestLog.topicID, expected: next)
        ) {
            try PartitionLog.open(
                TestLog.partition, topicID: next, in: TestLog.directory, on: test.system, now: 0)
        }
        // An old message after v2 batches is detected too.
        test.system.write(young + oldMessage(magic), to: path(Self.log))
        #expect(throws: LogError.oldFormat(path: TestLog.directory)) {
            try TestLog.open(test.system, test.configuration, LogCheckpointState())
        }
        #expect(test.system.contents(path(Self.log)) == young + oldMessage(magic))
    }

    /// A Kafka follower starts a segment at the first batch that survived compaction. The test then crashes again
    /// before any periodic checkpoint.
    @Test func `recovery accepts offset gaps between segments that Kafka wrote`() throws {
        var test = try TestLog()
        try test.append([1])
        try test.log.close()
        test.system.write(
            makeBatch([2], at: 10, epoch: 0).bytes.array, to: path("/00000000000000000010.log"))
        #expect(
            try TestLog.open(test.system, test.configuration, LogCheckpointState()).logEndOffset
                == 1)
        test.system.write(
            makeBatch([2], at: 10, epoch: 0).bytes.array, to: path("/00000000000000000010.log"))
        test.saved = LogCheckpointState()
        try test.removeManifest()
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 11)
        #expect(test.log.cleanedUpTo == 0, "records before the gap may be uncompacted")
        test.save()

        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 11)
    }

    @Test(arguments: 0..<200)
    func `random corruption of any log file never causes a trap`(seed: Int) throws {
        var random = PRNG(seed: UInt64(seed))
        var test = try makeTest()
        try test.stopAndStart()
        try test.log.close()
        let names = test.system.names(TestLog.directory)
        for _ in 0...random.nextInt(3) {
            let name = path("/" + names[random.nextInt(names.count)])
            var bytes = test.system.contents(name) ?? []
            switch random.nextInt(4) {
            case 0: bytes = (0..<random.nextInt(300)).map { _ in UInt8(random.nextInt(256)) }
            case 1: bytes = Array(bytes.prefix(random.nextInt(bytes.count + 1)))
            case 2: bytes += (0..<random.nextInt(100)).map { _ in UInt8(random.nextInt(256)) }
            default:
                for _ in 0..<random.nextInt(8) where !bytes.isEmpty {
                    bytes[random.nextInt(bytes.count)] = UInt8(random.nextInt(256))
                }
            }
            test.system.write(bytes, to: name)
        }
        test.saved = LogCheckpointState(
            wasCleanShutdown: seed % 2 == 0, recoveryPoint: seed % 3 == 0 ? 10 : 0)
        do {
            test.log = try TestLog.open(test.system, test.configuration, test.saved)
            _ = try test.log.lookUp(3000)
            _ = try test.log.offsetOfMaxTimestamp()
            _ = try test.log.abortedTransactions(from: 0, to: test.log.logEndOffset)
            _ = try test.log.truncate(to: 6, now: 0)
            try test.append([1], epoch: 9)
            _ = try test.readAll()
        } catch is LogError {
        } catch is RecordBatchError {
            // The reader detected the corruption when it verified the batches.
        }
        try test.log.close()
    }
}
