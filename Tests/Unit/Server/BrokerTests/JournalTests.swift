import Bytes
import Journaling
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Records
import Synchronization
import Telemetry
import TestSupport
import Testing

@testable import LogManager
@testable import Replicas
@testable import RequestDispatch
@testable import ServerCore

@Suite("The journal of a log directory")
struct JournalTests {
    // MARK: Commits

    @Test func `one sync makes the small writes of all partitions durable`() throws {
        let broker = try JournaledBroker(logs: 40)
        // The first commit extends the file, and a second sync then stores the new size in the header.
        let counts = try (0..<2).map { _ in try broker.syncs { try broker.write() } }
        #expect(counts == [2, 1])
        #expect(broker.partitions.allSatisfy { $0.log.durableOffset == 3 })
    }

    @Test func `a large write syncs its segment and is not copied to the journal`() throws {
        let broker = try JournaledBroker()
        try broker.write(String(repeating: "x", count: JournalState.commitBytesLimit))
        #expect(broker.log.durableOffset == 2 && broker.handle.journal?.liveBytes == 0)
    }

    @Test func `a commit after a failed append syncs its segment`() throws {
        let broker = try JournaledBroker()
        broker.disk.writesUntilFull = 0
        #expect(throws: LogError.self) { try broker.append("lost", to: broker.log) }
        broker.disk.writesUntilFull = .max
        var liveBytes: [Int?] = []
        for _ in 0..<2 {
            try broker.write()
            liveBytes.append(broker.handle.journal?.liveBytes)
        }
        #expect(liveBytes == [0, 4_096] && broker.log.durableOffset == 3)
    }

    @Test
    func `commits sync their segments while the journal is full, and return to it afterwards`()
        throws
    {
        let broker = try JournaledBroker(["log.journal.bytes=65536"])
        let (flusher, metrics) = (
            try #require(broker.handle.flusher as? VirtualFlusher), broker.shard.context.metrics
        )
        flusher.latency = .milliseconds(1)
        for _ in 0..<17 { try broker.write() }
        broker.loop.run(.seconds(1))
        #expect(broker.log.durableOffset == 18 && metrics.journalRejections.value == 1)
        try broker.write()
        #expect(metrics.journaledCommits.value == 17)
    }

    @Test func `a commit syncs its segment if the journal cannot grow on a full disk`() throws {
        let broker = try JournaledBroker()
        broker.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix("journal") ? .noSpace : nil
        }
        try broker.write("kept")
        #expect(broker.log.durableOffset == 2 && !broker.handle.isOffline)
        broker.disk.crash()
        #expect(try broker.values() == ["kept"])
    }

    @Test(arguments: ["journal", ".log"])
    func `a failed sync takes the directory offline and releases no group`(suffix: String) throws {
        let broker = try JournaledBroker()
        try broker.write("kept")
        broker.disk.fault = { operation, path in
            operation == "sync" && path.hasSuffix(suffix) ? .failed : nil
        }
        broker.runWriteBack()
        #expect(broker.handle.isOffline && broker.handle.journal?.liveBytes == 4_096)
    }

    @Test func `the event loop does not write the journal's file`() throws {
        let broker = try JournaledBroker()
        let flusher = broker.journalFlusher
        broker.disk.fault = { operation, path in
            operation == "write" && path.hasSuffix("journal") && !flusher.isWorking ? .failed : nil
        }
        try broker.write()
        #expect(broker.handle.journal?.liveBytes == 4_096 && !broker.handle.isOffline)
    }

    @Test func `a journal whose write does not return counts as busy`() throws {
        let broker = try JournaledBroker()
        broker.journalFlusher.isDead = true
        try broker.write()
        #expect(broker.handle.journal?.busySince != nil && broker.log.durableOffset == 1)
    }

    /// The corrupt byte is in the released group at the start of the ring, or in the live group.
    @Test(
        arguments: [(1_048_576, nil), (2_097_152, nil), (1_048_576, 4_120), (1_048_576, 8_220)]
            as [(Int, Int?)])
    func `a restart keeps the journal's size unless it is damaged or has another capacity`(
        capacity: Int, corruptByte: Int?
    ) throws {
        let broker = try JournaledBroker(["log.journal.bytes=\(1 << 20)"])
        try broker.write()
        broker.runWriteBack()
        try broker.write()
        let file = try broker.disk.open("/data/\(JournalFile.name)", .readWrite)
        if let corruptByte { try file.write([[0xFF]], at: Int64(corruptByte)) }
        try Journal(in: "/data", flusher: TrappingFlusher(), on: broker.disk)
            .open(capacity: capacity, memoryBytes: 1 << 20, salt: 99)
        let isKept = capacity == 1 << 20 && corruptByte == nil
        #expect(try file.size() == 4_096 + (isKept ? 1 << 20 : 0))
        let journal = try broker.recover().journal
        #expect(journal.isReplayed && journal.unsyncedPaths.isEmpty)
    }

    // MARK: Write-back and checkpoints

    @Test func `a checkpoint of many logs runs in small batches with pauses`() throws {
        let broker = try JournaledBroker(logs: 40)
        try broker.write()
        broker.shard.replicaManager.maintenance.begin(.checkpoints)
        var counts: [Int] = []
        for _ in 0..<3 {
            broker.loop.run(.milliseconds(counts.isEmpty ? 40 : 80))
            counts.append(broker.partitions.count { $0.log.recoveryPoint == 2 })
        }
        #expect(counts == [4, 8, 12])
    }

    @Test func `the periodic checkpoint releases the journal without syncing a log twice`() throws {
        let broker = try JournaledBroker()
        broker.loop.run(.milliseconds(59_500))
        try broker.write()
        let segmentSyncs = Mutex(0)
        broker.disk.fault = { operation, path in
            if operation == "sync", path.hasSuffix(".log") { segmentSyncs.withLock { $0 += 1 } }
            return nil
        }
        broker.loop.run(.seconds(2))
        let count = segmentSyncs.withLock { $0 }
        #expect(broker.handle.journal?.liveBytes == 0 && count == 1)
    }

    @Test func `the write-back syncs a log that was renamed after its commit`() throws {
        let broker = try JournaledBroker()
        try broker.write("first")
        try broker.log.roll(now: 0)
        try broker.write("second")
        let path = try #require(try broker.log.renameForDeletion(UUID(high: 1, low: 1)))
        try broker.disk.syncDirectory("/data")
        broker.runWriteBack()
        #expect(broker.handle.journal?.liveBytes == 0 && !broker.disk.exists("/data/orders-0"))
        broker.disk.crash()
        #expect(try broker.values(in: path) == ["first", "second"])
    }

    @Test func `a clean shutdown empties the journal`() throws {
        let broker = try JournaledBroker()
        try broker.write()
        broker.scheduler.closeLogs(epoch: 5) {}
        broker.loop.run(.seconds(1))
        #expect(
            broker.handle.journal?.liveBytes == 0
                && broker.disk.exists("/data/\(CleanShutdownFile.name)"))
    }

    // MARK: Replay

    @Test func `replay restores the segments that were rolled without any sync`() throws {
        for count in 1...8 {
            let broker = try JournaledBroker()
            let values = (0..<count).map { String(repeating: "\($0)", count: 700) }
            for value in values {
                try broker.append(value, to: broker.log)
                #expect(try broker.syncs { try broker.log.roll(now: 0) } == 0)
                try broker.write("after")
            }
            broker.disk.crash()
            #expect(try broker.recover().log.health.isWhole)
            #expect(try broker.values() == values.flatMap { [$0, "after"] })
        }
    }

    @Test func `a truncation keeps the journaled records below it and cancels those above it`()
        throws
    {
        let broker = try JournaledBroker()
        for value in ["kept", "removed", "also removed"] { try broker.write(value) }
        try broker.log.truncate(to: 2, now: 0)
        #expect(!broker.log.hasUnsyncedCommits)
        for value in ["new", "newer"] { try broker.write(value) }
        broker.disk.crash()
        #expect(try broker.recover().log.health.isWhole)
        #expect(try broker.values() == ["kept", "new", "newer"])
    }

    @Test func `replay does not recreate a segment that retention has removed`() throws {
        let broker = try JournaledBroker()
        try broker.write("expired")
        try broker.log.roll(now: 0)
        try broker.write("kept")
        try broker.log.advanceLogStart(to: 2)
        try broker.log.deleteSegmentsBelowStart()?.perform(on: broker.disk)
        try broker.disk.syncDirectory("/data/orders-0")
        broker.disk.crash()
        #expect(try broker.recover().log.health.isWhole)
        #expect(try broker.values() == ["kept"])
    }

    @Test(arguments: [true, false])
    func `the entries of a deleted log never reach a new log of the same partition`(isRemoved: Bool)
        throws
    {
        let broker = try JournaledBroker()
        let size = broker.log.size
        try broker.write("old")
        let path = try #require(try broker.log.renameForDeletion(UUID(high: 1, low: 1)))
        try broker.disk.open("\(path)/00000000000000000000.log", .readWrite).truncate(to: size)
        if isRemoved { try broker.disk.removeTree(path) }
        _ = try broker.addLog(0, id: 77)
        let (log, journal) = try broker.recover()
        #expect(log.health.isWhole && log.logEndOffset == 1 && journal.problem == nil)
        #expect(try broker.values(in: path) == (isRemoved ? [] : ["old"]))
    }

    @Test(arguments: [true, false])
    func `a log without a manifest and a topic ID lacks entries only if a checkpoint lists it`(
        isListed: Bool
    ) throws {
        let broker = try JournaledBroker()
        try broker.write("old")
        let path = try #require(try broker.log.renameForDeletion(UUID(high: 1, low: 1)))
        try broker.disk.removeTree(path)
        // A power loss before the first sync of the next log leaves only empty files.
        try broker.disk.createDirectory("/data/orders-0", withParents: false)
        for name in ["partition.metadata", PartitionLog.manifestName, "00000000000000000000.log"] {
            broker.disk.write([], to: "/data/orders-0/\(name)")
        }
        try OffsetCheckpoint(.highWatermark, in: "/data", on: broker.disk)
            .write([broker.partition.name: isListed ? 1 : 0])
        let (log, journal) = try broker.recover()
        #expect([log.health.isIncomplete, journal.problem != nil] == [isListed, isListed])
    }

    @Test func `replay finds a log that an operator has moved to another log directory`() throws {
        let broker = try JournaledBroker()
        let size = broker.log.size
        try broker.write("kept")
        try broker.losePower(keepingBytes: size)
        try broker.disk.createDirectory("/other/orders-0", withParents: false)
        for name in broker.disk.names("/data/orders-0") {
            broker.disk.write(
                broker.disk.contents("/data/orders-0/\(name)") ?? [], to: "/other/orders-0/\(name)")
        }
        try broker.disk.removeTree("/data/orders-0")
        #expect(try broker.recover("/other/orders-0").log.logEndOffset == 2)
    }

    @Test(arguments: [true, false])
    func `entries without a manifest are set aside only if the log lacks their offsets`(
        isLost: Bool
    ) throws {
        let broker = try JournaledBroker()
        let size = broker.log.size
        for value in ["first", "second"] { try broker.write(value) }
        try broker.log.writeTail()
        try broker.losePower(keepingBytes: isLost ? size : broker.log.size)
        try broker.disk.remove("/data/orders-0/\(PartitionLog.manifestName)")
        let (log, journal) = try broker.recover()
        #expect(log.health.isIncomplete == isLost && (journal.problem != nil) == isLost)
        let store = SetAsideStore(in: "/data", on: broker.disk)
        let copies = try journal.setAsideStrandedEntries(now: 0) { 1 }.map {
            try broker.values(in: store.logPath(of: $0))
        }
        #expect(copies == (isLost ? [["first", "second"]] : []))
    }

    @Test func `replay does not hide the loss of a segment's synced batches`() throws {
        let broker = try JournaledBroker()
        for _ in 0..<4 { try broker.write(String(repeating: "x", count: 5_000)) }
        try broker.log.flush()
        try broker.write("journaled")
        // The roll writes an index entry for the journaled batch, at which recovery could start its scan.
        try broker.log.roll(now: 0)
        broker.disk.crash(keepEverything: true)
        try broker.disk.remove("/data/orders-0/00000000000000000000.log")
        let log = try broker.recover(recoveryPoint: 5).log
        #expect(log.health.damagedRanges.map(\.offsets) == [0..<5] && log.logEndOffset == 6)
    }

    @Test func `replay does not overwrite other valid batches`() throws {
        let broker = try JournaledBroker()
        let size = broker.log.size
        try broker.write("journaled")
        try broker.losePower(keepingBytes: size)
        let continued = try PartitionLog.open(
            broker.partition.name, topicID: nil, in: "/data/orders-0", on: broker.disk, now: 0)
        try broker.append("different", to: continued)
        let (log, journal) = try broker.recover()
        #expect(log.health.isIncomplete && journal.problem != nil)
        #expect(try broker.values() == ["different"])
    }

    @Test(arguments: [1, 2], [true, false])
    func `a corrupt or zeroed group makes the logs incomplete, also if it is the newest group`(
        group: Int, isZeroed: Bool
    ) throws {
        let broker = try JournaledBroker()
        for _ in 0..<2 { try broker.write() }
        broker.disk.crash(keepEverything: true)
        let damage: [UInt8] = isZeroed ? Array(repeating: 0, count: 4_096) : [0xFF]
        try broker.disk.open("/data/\(JournalFile.name)", .readWrite).write(
            [SharedBytes(damage)], at: Int64(group * 4_096 + (isZeroed ? 0 : 20)))
        #expect(try broker.recover().log.health.isIncomplete)
        try JournalFile.releaseAllGroups(in: "/data", salt: 1, on: broker.disk)
        #expect(try broker.recover().journal.problem == nil)
    }

    @Test func `a crash while the journal is emptied leaves no damage`() throws {
        for steps in 0..<5 {
            let broker = try JournaledBroker()
            try broker.write()
            broker.disk.stepsUntilCrash = steps
            #expect(throws: LogError.self) {
                try JournalFile.releaseAllGroups(in: "/data", salt: 1, on: broker.disk)
            }
            broker.disk.stepsUntilCrash = .max
            broker.disk.crash(keepEverything: true)
            #expect(try broker.recover().journal.problem == nil, "\(steps) steps")
        }
    }

    @Test
    func `a missing journal makes the logs incomplete only if the registration file mentions it`()
        throws
    {
        let broker = try JournaledBroker()
        try broker.disk.remove("/data/\(JournalFile.name)")
        #expect(try broker.recover().log.health.isWhole)
        let registration = RegistrationFile(in: "/data", on: broker.disk)
        try registration.replace(with: StoredRegistration(7), [broker.handle])
        #expect(try broker.recover().log.health.isIncomplete && registration.read()?.epoch == 7)
    }

    @Test func `a withdrawn registration has no epoch, and still identifies the directories`()
        throws
    {
        let broker = try JournaledBroker()
        let registration = RegistrationFile(in: "/data", on: broker.disk)
        try registration.replace(with: StoredRegistration(7), [broker.handle])
        try registration.withdraw(keeping: [broker.handle])
        #expect(registration.read() == nil)
        #expect(registration.directories() == ["/data": broker.handle.id])
    }
}
