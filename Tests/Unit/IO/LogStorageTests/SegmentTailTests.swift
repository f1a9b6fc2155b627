import Bytes
import LogDirectories
import LogIntegrity
import Model
import Ports
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("The batches that a log keeps in memory")
struct SegmentTailTests {
    private static let segmentPath = "\(TestLog.directory)/00000000000000000000.log"
    private static let reservePath = "/data/reserve"

    /// Returns a log with one checkpointed batch, whose next appends may stay in memory.
    private func makeLog(limit: Int = 1 << 20) throws -> (test: TestLog, budget: TailBudget) {
        var test = try TestLog()
        try test.append([0])
        try test.checkpoint()
        let budget = try TailBudget(
            .init(initial: limit, memory: limit), reservedIn: Self.reservePath, on: test.system
        ) {}
        try budget.allocateDiskSpace()
        test.log.tailBudget = budget
        return (test, budget)
    }

    private func unwrittenBytes(of test: TestLog) -> Int {
        Int(test.log.size) - (test.system.contents(Self.segmentPath)?.count ?? 0)
    }

    @Test func `a tail returns the bytes of any range, and frees only whole pieces`() {
        var tail = SegmentTail(at: 10)
        for piece: SharedBytes in [[10, 11], [12], [13, 14, 15]] { tail.append(piece) }
        for start in 10...16 {
            for end in start...16 {
                let found = SharedBytes(joining: tail.pieces(in: start..<end)).array
                #expect(found == (start..<end).map { UInt8($0) })
            }
        }
        tail.removePieces(upTo: 14)
        #expect(tail.start == 13 && tail.pieces(in: 0..<99) == [[13, 14, 15]])
        tail.removePieces(upTo: 16)
        #expect(tail.isEmpty && tail.cost == 0 && tail.end == 16)
    }

    @Test func `reads and responses include the batches that the file lacks`() throws {
        var (test, _) = try makeLog()
        let written = Int(test.log.size)
        for value in 1..<200 { try test.append([value]) }
        #expect(unwrittenBytes(of: test) == Int(test.log.size) - written)
        #expect(try test.readAll().map(\.baseOffset) == (0..<200).map { Offset($0) })
        let slice = try test.log.read(from: 0, upTo: 200, maxBytes: 1 << 20, minOneBatch: true)
        let sent = try slice.outgoingChunks(nil).map { chunk in
            switch chunk {
            case .bytes(let bytes): bytes
            case .file(let file, let offset, let count, _): try file.read(at: offset, count: count)
            }
        }
        try test.checkpoint()
        #expect(sent[0].count == written)
        #expect(SharedBytes(joining: sent).array == test.system.contents(Self.segmentPath))
    }

    @Test func `a flush frees only the batches that it has written`() throws {
        var (test, budget) = try makeLog()
        try test.append([1])
        let request = try #require(test.log.prepareFlush())
        let later = try test.append([2]).bytes
        try request.sync(on: test.system)
        test.log.flushCompleted(request)
        #expect(unwrittenBytes(of: test) == later && test.log.durableOffset == 2)
        try test.checkpoint()
        #expect(unwrittenBytes(of: test) == 0 && budget.usedBytes == 0)
    }

    @Test func `a flush frees the batches that it has written before its sync`() throws {
        var (test, budget) = try makeLog()
        try test.append([1])
        var request = try #require(test.log.prepareFlush())
        test.log.freeWrittenTail(of: &request)
        try #require(request.hasTail && test.log.hasTail)
        try request.writeTail()
        test.log.freeWrittenTail(of: &request)
        #expect(request.tail == nil && budget.usedBytes == 0 && test.log.durableOffset == 1)
        try request.sync(on: test.system)
        test.log.flushCompleted(request)
        try test.crashAndStart()
        #expect(try test.readAll().count == 2)
    }

    @Test func `buffered appends touch no file, and their write-back syncs the index files`() throws
    {
        var (test, _) = try makeLog(limit: 4 << 20)
        var operations: [String] = []
        test.system.fault = { operation, _ in
            operations.append(operation)
            return nil
        }
        while test.log.size < LogLimits.reserveFrom + 10_000 {
            try test.append([1], size: 5_000)
            test.log.journaledCommitCompleted(try #require(test.log.prepareJournaledCommit()))
        }
        #expect(operations == [])
        let request = try #require(test.log.prepareWriteBack())
        #expect(
            Set(request.files.map(\.path))
                == Set([.log, .offsetIndex, .timeIndex].map(test.log.active.path)))
        #expect(test.log.active.offsetIndex.pendingCount == 0)
        // The index entries are in their files before the batches, which a crash then loses.
        try test.crashAndStart(keepEverything: true)
        try test.append([2])
        #expect(try test.readAll().count == 2 && test.log.health.isWhole)
    }

    @Test func `the budget grows with the number of tails, up to the memory and the disk limit`() {
        let limits = TailBudget.Limits(initial: 64 << 20, memory: 256 << 20, disk: 1 << 30)
        #expect(limits.budget(forTails: 0) == 64 << 20)
        #expect(limits.budget(forTails: 8_192) == 192 << 20)
        #expect(limits.budget(forTails: 32_768) == (256 + 128) << 20)
        #expect(limits.budget(forTails: 1 << 20) == 1 << 30)
    }

    @Test func `the tails can use a larger budget only after its disk space is reserved`() throws {
        let system = try TestLog().system
        let limits = TailBudget.Limits(initial: 10_000, memory: 1 << 20)
        let budget = try TailBudget(limits, reservedIn: Self.reservePath, on: system) {}
        budget.addTail()
        try budget.growDiskSpace()
        #expect(!budget.reserve(1))
        try budget.allocateDiskSpace()
        #expect(budget.reserve(10_000) && !budget.reserve(1))
        try budget.growDiskSpace()
        #expect(system.contents(Self.reservePath)?.count == limits.budget(forTails: 1))
        #expect(budget.reserve(TailBudget.Limits.growthPerTail) && !budget.reserve(1))
        // The journal replay after a restart can need the whole file.
        try TailBudget(limits, reservedIn: Self.reservePath, on: system) {}.allocateDiskSpace()
        #expect(system.contents(Self.reservePath)?.count == limits.budget(forTails: 1))
    }

    enum Cause: CaseIterable {
        case noBudget, fullBudget, largeCommit, scarceDescriptors, releasedDiskSpace
    }

    @Test(arguments: Cause.allCases)
    func `an append that may not stay in memory writes the whole tail`(cause: Cause) throws {
        var (test, budget) = try makeLog(limit: cause == .fullBudget ? 5_000 : 1 << 20)
        try test.append([1])
        try #require(test.log.hasTail)
        if cause == .noBudget { test.log.tailBudget = nil }
        if cause == .scarceDescriptors { test.system.descriptorPressure = .exhausted }
        if cause == .releasedDiskSpace { try budget.releaseDiskSpace() }
        try test.append([2], size: cause == .largeCommit ? 64 << 10 : 1_000)
        #expect(unwrittenBytes(of: test) == 0 && budget.usedBytes == 0)
        #expect(try test.readAll().count == 3)
    }

    @Test func `a duplicate batch without a budget writes the tail`() throws {
        let (test, _) = try makeLog()
        var batch = makeBatch([1], producer: 7, producerEpoch: 0, sequence: 0)
        _ = try test.log.append(&batch, epoch: 0, now: 0)
        try #require(test.log.hasTail)
        test.log.tailBudget = nil
        _ = try test.log.append(&batch, epoch: 0, now: 0)
        #expect(test.log.logEndOffset == 2 && unwrittenBytes(of: test) == 0)
    }

    @Test func `a late flush does not write the batches that a truncation has removed`() throws {
        var (test, _) = try makeLog()
        for value in 1...3 { try test.append([value], size: 100) }
        let late = try #require(test.log.prepareFlush())
        try test.log.truncate(to: 1, now: 0)
        try test.append([9])
        try test.checkpoint()
        let contents = test.system.contents(Self.segmentPath)
        try late.sync(on: test.system)
        test.log.flushCompleted(late)
        #expect(test.system.contents(Self.segmentPath) == contents && test.log.durableOffset == 2)
    }

    @Test func `a tail stays readable on a full disk, and is written once the disk has space`()
        throws
    {
        var (test, budget) = try makeLog()
        try test.append([1], size: 500)
        test.system.writesUntilFull = 0
        #expect(throws: LogError.self) { try test.log.writeTail() }
        #expect(test.system.contents(Self.reservePath) == [] && budget.missingDiskBytes == 1 << 20)
        #expect(try test.readAll().count == 2)
        test.system.writesUntilFull = .max
        try test.checkpoint()
        try test.crashAndStart()
        #expect(try test.readAll().count == 2 && test.log.health.isWhole)
    }

    @Test(arguments: [true, false])
    func `a deletion writes the tail, or drops it on a full disk`(isFull: Bool) throws {
        var (test, budget) = try makeLog()
        try test.append([1])
        let size = Int(test.log.size)
        test.system.fault = { operation, _ in isFull && operation == "write" ? .noSpace : nil }
        let path = try #require(try test.log.renameForDeletion(UUID(high: 1, low: 1)))
        let written = test.system.contents("\(path)/00000000000000000000.log")?.count
        #expect((written == size) != isFull && budget.usedBytes == 0)
    }

    @Test func `retention does not judge a tail without timestamps by the age of its file`() throws
    {
        var (test, budget) = (try TestLog(), try makeLog().budget)
        try test.append([0], time: -1)
        try test.checkpoint()
        (test.log.tailBudget, test.system.now) = (budget, Timestamp(1 << 40))
        var batch = makeBatch([1], time: -1)
        _ = try test.log.append(&batch, epoch: 0, now: 1_000)
        try #require(test.log.hasTail)
        #expect(try test.log.deleteOldSegments(highWatermark: 2, now: test.system.now) == nil)
    }

    @Test func `retention deletes expired segments while a full disk rejects the tail`() throws {
        var (test, _) = try makeLog()
        try test.log.roll(now: 0)
        try test.append([1], time: -1)
        try #require(test.log.hasTail)
        test.system.fault = { operation, path in
            operation == "write" && path.hasSuffix(".log") ? .noSpace : nil
        }
        _ = try test.log.deleteOldSegments(highWatermark: 2, now: Timestamp(1 << 40))
        #expect(test.log.logStartOffset == 1 && test.log.hasTail)
    }

    @Test(arguments: [true, false])
    func `a deferred claim is written unless its log has lost its path`(isRenamed: Bool) throws {
        var (test, _) = try makeLog()
        try test.append([1])
        var request = try #require(test.log.prepareFlush())
        request.defersManifestWrite = true
        let before = try #require(test.system.contents(TestLog.manifestPath))
        try request.sync(on: test.system)
        test.log.flushCompleted(request)
        #expect(test.system.contents(TestLog.manifestPath) == before)
        let update = try #require(test.log.manifestUpdate)
        if isRenamed {
            // A swap gives the path to another log before it closes the renamed log.
            _ = try test.log.renameForReplacement(UUID(high: 1, low: 1))
            try test.system.createDirectory(TestLog.directory, withParents: false)
            test.system.write(before, to: TestLog.manifestPath)
        }
        _ = try update.write()
        let head = try ManifestHead.read(in: TestLog.directory, on: test.system)
        #expect(head?.syncedPoint.offset == (isRenamed ? 1 : 2))
    }
}
