import LogDirectories
import LogIntegrity
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

/// A failed sync leaves its bytes in the page cache, and no later sync writes them. In these tests, the process
/// restarts without a reboot, and the power fails afterwards.
@Suite("Restart after a failed sync")
struct FailedSyncTests {
    /// Runs `operation`, which must fail because the sync of the files whose names end in `suffix` fails.
    private func failSync(
        of suffix: String, on system: MemoryFileSystem, during operation: () throws -> Void
    ) {
        system.fault = { operation, path in
            operation == "sync" && path.hasSuffix(suffix) ? .failed : nil
        }
        #expect(throws: (any Error).self, performing: operation)
        system.fault = { _, _ in nil }
    }

    /// Returns the contents of the log's files by their names.
    private func files(of test: TestLog) -> [String: [UInt8]?] {
        Dictionary(
            uniqueKeysWithValues: test.system.names(TestLog.directory).map {
                ($0, test.system.contents("\(TestLog.directory)/\($0)"))
            })
    }

    /// The batches fill more than one read window of the scanner.
    @Test(arguments: [TestLog.partition, .metadata])
    func `batches that recovery reports as durable survive a power loss`(partition: TopicPartition)
        throws
    {
        let system = try TestLog().system
        func open() throws -> PartitionLog {
            try PartitionLog.open(
                partition, topicID: TestLog.topicID, in: TestLog.directory, on: system, now: 1000)
        }
        let log = try open()
        for value in 1...4 {
            var batch = makeBatch([value], size: 600_000)
            _ = try log.appendNew(&batch, epoch: 0, now: 1000)
            if value == 1 { try log.complete(log.prepareFlush()) }
        }
        failSync(of: ".log", on: system) { try log.complete(log.prepareFlush()) }
        let restarted = try open()
        try restarted.complete(restarted.prepareFlush())
        #expect(restarted.durableOffset == 4)
        system.crash()
        let rebooted = try open()
        #expect(rebooted.health.isWhole && rebooted.logEndOffset == 4)
    }

    @Test(arguments: [
        ".log", ".index", ".timeindex", ".txnindex", ".snapshot.tmp",
        LeaderEpochFile.name, PartitionMetadataFile.name,
    ])
    func `a power loss changes no file of a recovered and closed log`(failingSuffix: String) throws
    {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(configuration)
        for segment in 0..<2 as Range<Int32> {
            try test.log.roll(now: 1000)
            for sequence in 0..<5 as Range<Int32> { try test.send(1, segment * 5 + sequence) }
            try test.endTransaction(1, commit: false)
        }
        failSync(of: failingSuffix, on: test.system) { try test.log.flush() }
        try test.crashAndStart(keepEverything: true)
        try test.log.close()
        try test.log.local.storeManifest(by: .now)
        let closed = files(of: test)
        test.system.crash()
        #expect(files(of: test).filter { closed[$0.key] != $0.value }.keys.sorted() == [])
    }

    @Test
    func
        `the index entries below the recovery point of a newly sealed segment survive a power loss`()
        throws
    {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(configuration)
        for value in 0..<10 { try test.append([value], time: 1000 + Int64(value)) }
        try test.checkpoint()
        try test.log.roll(now: 1000)
        try test.append([10])
        let path = test.log.segments[0].path(.timeIndex)
        failSync(of: ".timeindex", on: test.system) { try test.log.flush() }
        try test.crashAndStart(keepEverything: true)
        try test.checkpoint()
        let index = test.system.contents(path)
        test.system.crash()
        #expect(test.system.contents(path) == index)
    }

    @Test func `a log start offset that recovery finds in the manifest survives a power loss`()
        throws
    {
        var test = try TestLog()
        for value in 0..<3 { try test.append([value]) }
        for _ in 0..<2 { try test.checkpoint() }
        try test.log.advanceLogStart(to: 2)
        try test.log.persistLogStart(after: 0)
        failSync(of: PartitionLog.manifestName, on: test.system) {
            try test.log.complete(test.log.prepareFlush())
        }
        try test.crashAndStart(keepEverything: true)
        try test.log.complete(test.log.prepareFlush())
        #expect(test.log.durableLogStartOffset == 2)
        try test.crashAndStart()
        #expect(test.log.logStartOffset == 2)
    }

    @Test func `recovery does not rewrite batches whose sync has succeeded`() throws {
        var test = try TestLog()
        for value in 0..<3 { try test.append([value]) }
        try test.log.complete(test.log.prepareFlush())
        test.system.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .failed : nil
        }
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 3)
    }

    @Test func `the offline repair of a header can be repeated after its sync has failed`() throws {
        var test = try TestLog()
        for value in 0..<3 { try test.append([value]) }
        try test.checkpoint()
        let path = test.log.active.path(.log)
        let intact = try #require(test.system.contents(path))
        var corrupt = intact
        corrupt[try test.log.active.position(of: 1) + RecordBatchHeader.FieldOffset.magic] ^= 1
        test.system.write(corrupt, to: path)
        var copy = test
        failSync(of: ".log", on: test.system) { try copy.acceptLoss(copy.saved) }
        #expect(test.system.contents(path) == corrupt)
        #expect(try test.acceptLoss(test.saved).isEmpty)
        test.system.crash()
        #expect(test.system.contents(path) == intact)
    }
}
