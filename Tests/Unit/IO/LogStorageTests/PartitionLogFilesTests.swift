import Bytes
import LogDirectories
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("PartitionLog files")
struct PartitionLogFilesTests {
    @Test func `a log start offset is not durable if the write of the manifest has failed`() throws
    {
        var test = try TestLog()
        for value in 0..<3 { try test.append([value]) }
        try test.checkpoint()
        try test.log.advanceLogStart(to: 2)
        test.system.fault = { _, path in path == TestLog.manifestPath ? .failed : nil }
        #expect(throws: LogError.self) { try test.log.persistLogStart(after: .zero) }
        #expect(test.log.durableLogStartOffset == .zero)
    }

    /// Returns the lines of a checkpoint file without trailing whitespace, which Kafka also ignores.
    func rows(_ test: TestLog, _ name: String) -> [String]? {
        text(test, name)?.split(separator: "\n").map { line in
            String(
                line.prefix(line.count - line.reversed().prefix { $0 == " " || $0 == "\t" }.count))
        }
    }

    func text(_ test: TestLog, _ name: String) -> String? {
        test.system.contents(TestLog.directory + "/" + name).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    func bytes(_ test: TestLog, _ name: String) -> [UInt8]? {
        test.system.contents(TestLog.directory + "/" + name)
    }

    @Test func `an idle log releases its file descriptors and reopens them on the next append`()
        throws
    {
        var test = try TestLog()
        try test.append([1])
        try test.log.flush()
        #expect(test.log.active.openLogFile != nil)
        #expect(try test.log.prepareCheckpoint() == nil)
        #expect(test.log.active.openLogFile == nil)
        try test.append([1])
        #expect(test.log.active.openLogFile != nil)
        #expect(try test.log.prepareCheckpoint() != nil)
        let slice = try test.log.read(from: 0, upTo: 2, maxBytes: 1000, minOneBatch: true)
        #expect(try slice.load().count == test.log.active.size)
        try test.log.flush()
        try test.stopAndStart()
        #expect(test.log.logEndOffset == 2)
    }

    @Test func `a log creates no files before its first append`() throws {
        var test = try TestLog()
        #expect(test.log.prepareFlush() == nil)
        #expect(try test.log.prepareCheckpoint() == nil)
        let calls = test.system.calls
        _ = try test.log.read(from: 0, upTo: 0, maxBytes: 100, minOneBatch: true)
        #expect(test.system.calls == calls)
        #expect(!test.system.exists(TestLog.directory))
        try test.stopAndStart()
        #expect(!test.system.exists(TestLog.directory))
        try test.append([1])
        #expect(test.system.exists(TestLog.directory))
    }

    @Test func `an append fails instead of recreating a removed log directory`() throws {
        var test = try TestLog()
        try test.system.removeTree("/data")
        #expect {
            try test.append([1])
        } throws: { error in
            guard case .file(let error)? = error as? LogError else { return false }
            return error.kind == .notFound
        }
        #expect(!test.system.exists("/data"))
        #expect(test.log.logEndOffset == 0)
    }

    @Test func `log file names and contents match Kafka's formats`() throws {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 0
        var test = try TestLog(configuration)
        let first = try test.append([1, 2], epoch: 3, time: 500).bytes
        try test.append([3], epoch: 3, time: 700)
        try test.log.roll(now: 1000)
        try test.append([4], epoch: 5, time: 600)
        try test.stopAndStart()
        #expect(
            test.system.names(TestLog.directory) == [
                ".martlet_manifest.deleted", "00000000000000000000.index",
                "00000000000000000000.log",
                "00000000000000000000.timeindex", "00000000000000000003.index",
                "00000000000000000003.log", "00000000000000000003.snapshot",
                "00000000000000000003.timeindex", "00000000000000000004.snapshot",
                "leader-epoch-checkpoint", "partition.metadata",
            ])
        #expect(rows(test, "leader-epoch-checkpoint") == ["0", "2", "3 0", "5 3"])
        #expect(text(test, "partition.metadata") == "version: 0\ntopic_id: \(TestLog.topicID)")
        let index = bytes(test, "00000000000000000000.index")
        #expect(index == [0, 0, 0, 2, 0, 0, 0, UInt8(first)])
        let times = bytes(test, "00000000000000000000.timeindex")
        #expect(times == [0, 0, 0, 0, 0, 0, 0x02, 0xbc, 0, 0, 0, 2])
        #expect(bytes(test, "00000000000000000003.index") == [])
        #expect(
            bytes(test, "00000000000000000003.timeindex")
                == [0, 0, 0, 0, 0, 0, 0x02, 0x58, 0, 0, 0, 0])
    }

    /// The first batch of the new segment is torn, and the producer snapshot from the segment roll is lost.
    @Test func `a clean shutdown writes a lost producer snapshot if the active segment is empty`()
        throws
    {
        var test = try TestLog()
        try test.append([1, 2])
        try test.log.roll(now: 0)
        try test.append([3])
        let segment = TestLog.directory + "/00000000000000000002.log"
        let snapshot = TestLog.directory + "/00000000000000000002.snapshot"
        let size = try #require(test.system.contents(segment)).count
        test.system.write([UInt8](repeating: 0, count: size), to: segment)
        try test.system.remove(snapshot)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 2)
        #expect(test.log.segmentCount == 2)
        try test.log.close()
        test.system.crash(keepEverything: false)
        #expect(test.system.contents(snapshot)?.isEmpty == false)
    }

    private static let pathsOfFirstCommit: [SyncPath] = [
        .file(TestLog.manifestPath),
        .file(TestLog.directory + "/partition.metadata"), .directory(TestLog.directory),
        .directory("/data"),
    ]

    @Test func `only a log's first flush syncs partition.metadata and the directories`() throws {
        var test = try TestLog()
        try test.append([1])
        let ticket = try #require(test.log.prepareFlush())
        #expect(ticket.paths == Self.pathsOfFirstCommit)
        #expect(test.log.durableOffset == 0)
        try ticket.sync(on: test.system)
        #expect(test.log.flushCompleted(ticket))
        #expect(test.log.durableOffset == 1)
        #expect(test.log.recoveryPoint == 0)
        #expect(test.log.prepareFlush() == nil)
        try test.append([2])
        let next = try #require(test.log.prepareFlush())
        #expect(next.paths == [])
        #expect(next.files.count == 1)
        try test.checkpoint()
        #expect(test.log.recoveryPoint == 2)
        #expect(rows(test, "leader-epoch-checkpoint") == ["0", "1", "0 0"])
    }

    /// The process was killed before its first flush, so the next flush must also sync the topic id.
    @Test
    func `the first flush after a process crash syncs partition.metadata and the directories`()
        throws
    {
        var test = try TestLog()
        try test.append([1])
        try test.crashAndStart(keepEverything: true)
        let ticket = try #require(test.log.prepareFlush())
        #expect(ticket.paths == Self.pathsOfFirstCommit)
        try ticket.sync(on: test.system)
        test.log.flushCompleted(ticket)
        #expect(test.log.prepareFlush() == nil)
    }

    @Test func `opening a log with a different topic id throws topicIDMismatch`() throws {
        var test = try TestLog()
        try test.append([1])
        try test.log.close()
        let other = TopicID(UUID(high: 1, low: 1))
        #expect(
            throws: LogError.topicIDMismatch(
                path: TestLog.directory + "/partition.metadata", found: TestLog.topicID,
                expected: other)
        ) {
            try PartitionLog.open(
                TestLog.partition, topicID: other, in: TestLog.directory, on: test.system, now: 0)
        }
    }

    /// The power failed before `partition.metadata` was durable, and the topic is later deleted and recreated.
    @Test
    func `a log without partition.metadata adopts the topic id with which it is first opened`()
        throws
    {
        var test = try TestLog()
        try test.append([1])
        try test.log.close()
        let path = TestLog.directory + "/partition.metadata"
        try test.system.remove(path)
        _ = try PartitionLog.open(
            TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory, on: test.system,
            now: 0)
        let next = TopicID(UUID(high: 1, low: 1))
        #expect(
            throws: LogError.topicIDMismatch(
                path: path, found: TestLog.topicID, expected: next)
        ) {
            try PartitionLog.open(
                TestLog.partition, topicID: next, in: TestLog.directory, on: test.system, now: 0)
        }
    }

    @Test func `a segment rolls on size, on record age, and on relative offset overflow`() throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 250
        configuration.segmentAge = .seconds(10)
        var test = try TestLog(configuration)
        try test.append([1], time: 1000)
        try test.append([2], time: 11_000)
        #expect(test.log.segmentCount == 1)
        #expect(try test.append([3], time: 11_001).didRoll)
        try test.append([4], size: 150, time: 11_001)
        #expect(test.log.segmentCount == 3)
        let far = makeBatch([9], at: 8_589_934_592, epoch: 0)
        #expect(try test.log.append(replicated: far.bytes, now: 0)?.firstOffset == 8_589_934_592)
        #expect(test.log.activeSegmentBaseOffset == 8_589_934_592)
        #expect(try test.readAll().map(\.baseOffset) == [0, 1, 2, 3, 8_589_934_592])
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 8_589_934_593, "the log has recorded the offset gap")
    }

    @Test func `a batch larger than segment.bytes gets a segment of its own`() throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 200
        var test = try TestLog(configuration)
        try test.append([1], size: 1000)
        try test.append([1], size: 1000)
        #expect(test.log.segmentCount == 2)
        #expect(try test.readAll().count == 2)
        let slice = try test.log.read(from: 0, upTo: 2, maxBytes: 10, minOneBatch: false)
        #expect(slice.isEmpty)
    }

    @Test func `a log slice stays readable after its segment is deleted`() throws {
        var test = try TestLog()
        try test.append([1])
        try test.log.roll(now: 0)
        try test.append([2])
        let slice = try test.log.read(from: 0, upTo: 2, maxBytes: 1000, minOneBatch: true)
        try test.log.advanceLogStart(to: 1)
        let removal = try #require(try test.log.deleteSegmentsBelowStart())
        try removal.rename(on: test.system)
        let names = test.deletedFiles
        #expect(names.count == 3)
        try removal.perform(on: test.system)
        #expect(test.deletedFiles.isEmpty)
        #expect(try slice.load().count == slice.count)
        #expect(throws: LogError.offsetOutOfRange(requested: 0, start: 1, end: 2)) {
            try test.log.read(from: 0, upTo: 2, maxBytes: 1000, minOneBatch: true)
        }
    }

    /// Builds a log with two segments and starts to delete the first.
    private func removeFirst() throws -> (TestLog, SegmentRemoval) {
        var test = try TestLog()
        try test.append([1])
        try test.log.roll(now: 0)
        try test.append([2])
        try test.log.advanceLogStart(to: 1)
        let removal = try #require(try test.log.deleteSegmentsBelowStart())
        return (test, removal)
    }

    @Test func `a deleted segment is removed immediately if the disk is too full to rename it`()
        throws
    {
        let (test, removal) = try removeFirst()
        let old = "00000000000000000000"
        #expect(test.system.names(TestLog.directory).contains { $0.hasPrefix(old) })
        test.system.failsRenamesWithNoSpace = true
        try removal.rename(on: test.system)
        #expect(!test.system.names(TestLog.directory).contains { $0.hasPrefix(old) })
        try removal.perform(on: test.system)
    }

    @Test func `a deleted segment is renamed before a new segment with the same name is created`()
        throws
    {
        let (initial, removal) = try removeFirst()
        var test = initial
        #expect(test.deletedFiles.isEmpty)
        // Restart the log at the base offset of the deleted segment.
        try test.log.truncateFully(andStartAt: 0, now: 0)
        try test.append([3])
        try removal.perform(on: test.system)
        #expect(try test.readAll().map(\.baseOffset) == [0])
        try test.stopAndStart()
        #expect(try test.readAll().map(\.baseOffset) == [0])
    }

    @Test
    func
        `a segment deletion's status can be read without blocking while the deletion runs an fsync`()
        throws
    {
        let (test, removal) = try removeFirst()
        let syncs = test.system.syncs
        var pollCount = 0
        test.system.onSync = {
            pollCount += 1
            #expect(!removal.isRenamed)
        }
        try removal.rename(on: test.system)
        #expect(pollCount > 0 && test.system.syncs == syncs + pollCount)
        #expect(removal.isRenamed)
    }

    @Test func `deleting a partition's log skips the fsyncs of its pending segment deletions`()
        throws
    {
        let (test, removal) = try removeFirst()
        let syncs = test.system.syncs
        _ = try test.log.renameForDeletion(UUID(high: 1, low: 2))
        try removal.perform(on: test.system)
        #expect(test.system.syncs == syncs)
    }

    @Test func `segments are deleted when they exceed retention.ms or retention.bytes`() throws {
        var configuration = LogConfiguration()
        configuration.retentionAge = .seconds(10)
        var test = try TestLog(configuration)
        for time in [1000, 2000, 50_000] {
            try test.append([1], time: Int64(time))
            try test.log.roll(now: 0)
        }
        #expect(try test.log.deleteOldSegments(highWatermark: 0, now: 20_000) == nil)
        let removal = try test.log.deleteOldSegments(highWatermark: 3, now: 20_000)
        try #require(removal).rename(on: test.system)
        let names = test.deletedFiles
        #expect(names.count == 7)
        #expect(test.log.logStartOffset == 2)
        test.log.configuration.retentionAge = nil
        test.log.configuration.retentionBytes = 0
        #expect(try test.log.deleteOldSegments(highWatermark: 3, now: 20_000) != nil)
        #expect(test.log.logStartOffset == 3)
        #expect(test.log.size == 0)
        try test.append([5])
        #expect(try test.readAll().map(\.baseOffset) == [3])
    }

    @Test func `retention deletes sealed segments when the disk is too full to roll`() throws {
        var configuration = LogConfiguration()
        configuration.retentionBytes = 0
        var test = try TestLog(configuration)
        try test.append([1])
        try test.log.roll(now: 0)
        try test.append([2])
        test.system.writesUntilFull = 0
        #expect(try test.log.deleteOldSegments(highWatermark: 2, now: 0) != nil)
        #expect(test.log.logStartOffset == 1)
        #expect(throws: LogError.self) {
            try test.log.deleteOldSegments(highWatermark: 2, now: 0)
        }
        test.system.writesUntilFull = .max
        #expect(try test.log.deleteOldSegments(highWatermark: 2, now: 0) != nil)
        #expect(test.log.logStartOffset == 2)
    }

    @Test func `retention uses the file modification time when records have no timestamp`() throws {
        var configuration = LogConfiguration()
        configuration.retentionAge = .seconds(10)
        var test = try TestLog(configuration)
        test.system.now = 5000
        try test.append([1], time: -1)
        #expect(try test.log.deleteOldSegments(highWatermark: 1, now: 15_000) == nil)
        #expect(try test.log.deleteOldSegments(highWatermark: 1, now: 15_001) != nil)
        #expect(test.log.logStartOffset == 1)
    }

    @Test func `deleting a log renames its directory with the -delete suffix and closes the log`()
        throws
    {
        var test = try TestLog()
        try test.append([1])
        let path = try test.log.renameForDeletion(UUID(high: 1, low: 0xab))
        #expect(path == "/data/orders-0.000000000000000100000000000000ab-delete")
        #expect(!test.system.exists(TestLog.directory))
        #expect(throws: LogError.closed) { try test.append([1]) }
        try test.system.removeTree(path!)
        #expect(try test.system.list("/data").isEmpty)
    }
}
