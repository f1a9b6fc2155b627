import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Replication
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import ServerCore

@Suite("The write-back of the batches that logs keep in memory")
struct WriteBackTests {
    @Test func `the event loop writes no file for a small commit and its write-back`() throws {
        let broker = try JournaledBroker()
        let threads = [
            broker.journalFlusher, try #require(broker.handle.writer as? VirtualFlusher),
        ]
        broker.disk.fault = { operation, _ in
            operation == "write" && !threads.contains(where: \.isWorking) ? .failed : nil
        }
        try broker.write("kept")
        #expect(try broker.log.durableOffset == 2 && broker.values() == [])
        broker.runWriteBack()
        #expect(broker.handle.journal?.liveBytes == 0 && broker.handle.tailBudget?.usedBytes == 0)
        broker.disk.crash()
        #expect(try broker.values() == ["kept"] && !broker.handle.isOffline)
        #expect(
            try ManifestHead.read(in: "/data/orders-0", on: broker.disk)?.syncedPoint.offset == 2)
    }

    @Test(arguments: [true, false])
    func `a crash at any step of the write-back keeps the acknowledged records`(isKill: Bool) throws
    {
        for steps in 0..<10 {
            let broker = try JournaledBroker()
            for value in ["first", "second"] { try broker.write(value) }
            broker.disk.stepsUntilCrash = steps
            broker.runWriteBack()
            #expect(steps < 9 || !broker.handle.isOffline, "the test must reach the last step")
            broker.disk.stepsUntilCrash = .max
            broker.disk.crash(keepEverything: isKill)
            #expect(try broker.recover().log.health.isWhole, "\(steps) steps")
            #expect(try broker.values() == ["first", "second"], "\(steps) steps")
        }
    }

    @Test(arguments: [true, false])
    func `replay continues a log that has lost its manifest only if the directory had a guard`(
        hadGuard: Bool
    ) throws {
        let broker = try JournaledBroker()
        for value in ["first", "second"] { try broker.write(value) }
        broker.disk.crash(keepEverything: true)
        try broker.disk.remove("/data/orders-0/\(PartitionLog.manifestName)")
        let journal = try broker.recover(hadGuard: hadGuard).journal
        #expect((journal.problem == nil) == hadGuard)
        #expect(try broker.values() == (hadGuard ? ["first", "second"] : []))
    }

    @Test(arguments: [true, false])
    func `replay syncs batches that a log without a manifest has only in the page cache`(
        isLastSegment: Bool
    ) throws {
        let broker = try JournaledBroker()
        let segment = "/data/orders-0/00000000000000000000.log"
        try broker.append("acknowledged", to: broker.log)
        broker.partition.syncIfNeeded()
        broker.loop.run(.zero)
        if !isLastSegment {
            try broker.log.roll(now: 0)
            try broker.append("unacknowledged", to: broker.log)
        }
        try #require(broker.log.durableOffset == 2 && broker.log.hasUnsyncedCommits)
        let written = try #require(broker.disk.contents(segment))
        broker.disk.fault = { operation, _ in operation == "sync" ? .failed : nil }
        #expect(throws: FileError.self) { try broker.disk.open(segment, .readWrite).sync() }
        broker.disk.fault = { _, _ in nil }
        broker.disk.crash(keepEverything: true)
        try broker.disk.remove("/data/orders-0/\(PartitionLog.manifestName)")

        let journal = try JournalRecovery(
            of: "/data", among: ["/data"], hadGuard: true, on: broker.disk)
        #expect(journal.problem == nil && journal.restoredLogs.isEmpty)
        try journal.syncRestoredFiles()
        broker.disk.crash()
        #expect(broker.disk.contents(segment) == written)
    }

    @Test func `replay does not continue a log without a manifest that has other batches`() throws {
        let broker = try JournaledBroker()
        for value in ["first", "second"] { try broker.write(value) }
        broker.disk.crash(keepEverything: true)
        let continued = try PartitionLog.open(
            broker.partition.name, topicID: nil, in: "/data/orders-0", on: broker.disk, now: 0)
        try broker.append("other", to: continued)
        try broker.disk.remove("/data/orders-0/\(PartitionLog.manifestName)")
        #expect(try broker.recover(hadGuard: true).journal.problem != nil)
        #expect(try broker.values() == ["other"])
    }

    @Test func `the journal keeps a commit that arrives during the flush of its log`() throws {
        let broker = try JournaledBroker()
        try #require(broker.handle.flusher as? VirtualFlusher).latency = .milliseconds(100)
        try broker.write("flushed")
        broker.loop.run(.milliseconds(1_050))
        try broker.write("journaled")
        broker.loop.run(.milliseconds(500))
        #expect(try broker.handle.journal?.liveBytes == 4_096 && broker.values() == ["flushed"])
        broker.disk.crash()
        #expect(try broker.recover().log.logEndOffset == 3)
    }

    @Test func `the journal keeps the groups of a tail until the disk has space for it`() throws {
        let broker = try JournaledBroker()
        try broker.write("kept")
        broker.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .noSpace : nil
        }
        broker.loop.run(.seconds(5))
        #expect(broker.handle.isFull && !broker.handle.isOffline)
        #expect(broker.handle.journal?.liveBytes == 4_096)
        let usage = try FileSystemUsage(at: "/data", on: broker.disk)
        #expect(try !broker.handle.applyMeasurement(usage))
        broker.disk.fault = { _, _ in nil }
        broker.runWriteBack()
        #expect(try broker.handle.journal?.liveBytes == 0 && broker.values() == ["kept"])
    }

    @Test func `a shutdown that cannot write a tail keeps the journal, and is not clean`() throws {
        let broker = try JournaledBroker()
        try broker.write("kept")
        broker.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .noSpace : nil
        }
        broker.scheduler.closeLogs(epoch: 5) {}
        broker.loop.run(.seconds(5))
        #expect(!broker.disk.exists("/data/\(CleanShutdownFile.name)"))
        broker.disk.fault = { _, _ in nil }
        #expect(try broker.recover().log.logEndOffset == 2)
    }

    @Test func `a failed write of a tail takes the directory offline and releases no group`() throws
    {
        let broker = try JournaledBroker()
        try broker.write()
        broker.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .failed : nil
        }
        broker.loop.run(.seconds(5))
        #expect(broker.handle.isOffline && broker.handle.journal?.liveBytes == 4_096)
    }

    /// A checkpoint between the preparation and the truncation claims the removed batches again.
    @Test(arguments: [true, false])
    func `a prepared truncation syncs on the event loop only if the log has changed`(
        isCheckpointed: Bool
    ) throws {
        let broker = try JournaledBroker()
        for value in ["kept", "removed"] { try broker.write(value) }
        let (flusher, log) = (try #require(broker.handle.flusher as? VirtualFlusher), broker.log)
        var (loopSyncs, isTruncated) = (0, false)
        broker.disk.onSync = { if !flusher.isWorking { loopSyncs += 1 } }
        try broker.partition.prepareTruncation(to: 2) { () throws(LogError) in
            if isCheckpointed { try log.flush() }
            loopSyncs = 0
            isTruncated = try log.truncate(to: 2, now: 0)
        }
        #expect(loopSyncs == 0 && log.logEndOffset == 3)
        broker.loop.run(.zero) { isTruncated }
        #expect(isTruncated && loopSyncs == (isCheckpointed ? 1 : 0))
        broker.disk.crash(keepEverything: true)
        #expect(try broker.recover().log.health.isWhole && broker.values() == ["kept"])
    }

    @Test func `a replica that becomes the leader before its truncation keeps all records`() throws
    {
        let broker = try JournaledBroker()
        for value in ["first", "second"] { try broker.write(value) }
        try broker.partition.prepareTruncation(to: 2) {}
        broker.loop.run(.zero)
        for value in ["third", "fourth"] { try broker.write(value) }
        broker.disk.crash()
        #expect(try broker.recover().log.health.isWhole)
        #expect(try broker.values() == ["first", "second", "third", "fourth"])
    }

    @Test func `a tail of one mebibyte is flushed at once`() throws {
        let broker = try JournaledBroker()
        let value = String(repeating: "x", count: 60 << 10)
        for _ in 0..<17 { try broker.write(value) }
        #expect(try broker.values().isEmpty)
        try broker.write(value)
        #expect(try broker.values().count == 18 && !broker.log.hasTail)
    }

    @Test func `a topic that stops syncing acknowledges its tail only after the commit`() throws {
        let broker = try JournaledBroker(["log.flush.before.ack=false"])
        // The batch stands for an append from before the change of the topic's configuration.
        broker.log.tailBudget = broker.handle.tailBudget
        try broker.append("buffered", to: broker.log)
        #expect(broker.partition.acknowledgeableEnd == 1)
        broker.partition.syncIfNeeded()
        broker.loop.run(.zero)
        #expect(broker.partition.acknowledgeableEnd == 2 && broker.log.durableOffset == 2)
    }
}
