import Bytes
import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import Records
import SimulatedIO
import TestSupport
import Testing

/// A log of twelve batches with two records each, in three segments and two leader epochs, on a simulated disk.
private final class SetAsideLog {
    static let directory = "/data/orders-0"
    static let batchCount = 12

    let time = VirtualTime(seed: 1)
    let disk: SimulatedDisk
    var process: SimulatedProcess
    var files: SimulatedFileSystem
    var log: PartitionLog
    /// The file and byte range of each batch.
    var places: [(path: String, bytes: Range<Int>)] = []

    var store: SetAsideStore { SetAsideStore(in: "/data", on: files) }

    init(seed: UInt64 = 1, value: (Int) -> SharedBytes = { SharedBytes(utf8: "value \($0)") })
        throws
    {
        disk = SimulatedDisk(time: time, seed: seed)
        process = SimulatedProcess(host: "10.0.0.1", time: time)
        files = SimulatedFileSystem(disk, process)
        try files.createDirectory("/data", withParents: true)
        try files.syncDirectory("/")
        log = try Self.open(on: files)
        for index in 0..<Self.batchCount {
            if index == 4 || index == 8 { try log.roll(now: Timestamp(1000)) }
            var batch = try Self.batch([value(index * 2), value(index * 2 + 1)])
            let start = log.end
            _ = try log.append(&batch, epoch: LeaderEpoch(index < 6 ? 1 : 2), now: Timestamp(1000))
            let name = SegmentFileName(start.segmentBaseOffset, .log)
            places.append(("\(Self.directory)/\(name)", start.position..<log.end.position))
        }
        try log.flush()
    }

    static func batch(_ values: [SharedBytes], at offset: Offset = .zero) throws -> RecordBatchView
    {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (offset, LeaderEpoch(2))
        var builder = RecordBatchBuilder(options)
        for value in values { builder.append(timestamp: Timestamp(1000), key: nil, value: value) }
        return try RecordBatchView(try builder.finish())
    }

    private static func open(
        on files: SimulatedFileSystem, _ history: LogCheckpointState = .init(),
        acceptsLoss: Bool = false
    ) throws -> PartitionLog {
        let salvage = SalvagePolicy(
            store: SetAsideStore(in: "/data", on: files), keepsCorruptRanges: true)
        func open(_ policy: SalvagePolicy) throws(LogError) -> PartitionLog {
            try PartitionLog.open(
                TopicPartition("orders", 0), topicID: TopicID(UUID(high: 7, low: 9)), in: directory,
                history: history, salvage: policy, on: files, now: Timestamp(2000))
        }
        guard acceptsLoss else { return try open(salvage) }
        return try LogSalvage.run(salvage, now: Timestamp(2000), open: open).log
    }

    /// Opens the log in a new process, by default without a recovery point.
    func restart(_ history: LogCheckpointState = .init(), acceptsLoss: Bool = false) throws {
        process = SimulatedProcess(host: "10.0.0.1", time: time)
        files = SimulatedFileSystem(disk, process)
        try store.removeIncompleteEntries()
        log = try Self.open(on: files, history, acceptsLoss: acceptsLoss)
    }

    /// Removes the manifest, so that recovery does not know which batches were synced.
    func removeManifest() { disk.remove("\(Self.directory)/\(PartitionLog.manifestName)") }

    /// The contents of the segment file of each batch.
    var contents: [[UInt8]?] { places.map { disk.bytes(of: $0.path)?.array } }

    func flipBit(_ bit: Int, ofByte byte: Int, inBatches indexes: [Int]) {
        for place in indexes.map({ places[$0] }) {
            #expect(disk.flipBit(bit, ofByte: place.bytes.lowerBound + byte, in: place.path))
        }
    }

    func overwrite(_ bytes: [UInt8], at position: Int, ofBatch index: Int) throws {
        let file = try files.open(places[index].path, .readWrite)
        try file.write([SharedBytes(bytes)], at: Int64(places[index].bytes.lowerBound + position))
        try file.sync()
    }

    /// Returns the offsets of the records in the segment files of `directory`.
    func offsets(in directory: String = SetAsideLog.directory) throws -> [Int64] {
        var reader = try SetAsideReader(in: directory, on: files)
        var offsets: [Int64] = []
        while let batch = try reader.next() {
            var cursor = try batch.records()
            while let record = try cursor.next() { offsets.append(record.offset.rawValue) }
        }
        return offsets
    }

    func setAsideOffsets() throws -> [Int64] {
        try store.entries().flatMap { try offsets(in: $0.logPath) }
    }

    func setAsideAndTruncate(to offset: Offset) throws {
        let tail = try #require(try log.tail(from: offset))
        let entry = SetAsideEntry(
            .truncation, of: log.partition, topicID: log.topicID, offsets: tail.offsets,
            at: Timestamp(1000),
            uniqueID: 1)
        let task = SetAsideCopyTask(tail, as: entry, in: store)
        try task.run()
        try log.truncate(to: offset, now: Timestamp(1000), movingSegmentsTo: task.destination)
    }
}

@Suite("Setting records aside")
struct SetAsideStorageTests {
    private let all = [Int64](0..<24)

    @Test(arguments: [0, 3, 8, 13, 22] as [Int64])
    func `a truncation moves exactly the removed batches into a set-aside entry`(offset: Int64)
        throws
    {
        let test = try SetAsideLog()
        try test.setAsideAndTruncate(to: Offset(offset))
        let first = offset / 2 * 2
        #expect(try test.offsets() == all.filter { $0 < first })
        #expect(try test.setAsideOffsets() == all.filter { $0 >= first })
        #expect(try test.store.entries().map(\.entry.offsets) == [Offset(first)..<Offset(24)])
    }

    @Test(arguments: 1..<50, [true, false])
    func `a crash at any step of a truncation leaves every record in the log or in an entry`(
        steps: Int, isPowerLost: Bool
    ) throws {
        let test = try SetAsideLog(seed: UInt64(steps))
        test.disk.losePower(afterOperations: steps) { [process = test.process] in process.end() }
        do { try test.setAsideAndTruncate(to: Offset(2)) } catch { #expect(!test.process.isAlive) }
        if steps == 49 {
            #expect(test.process.isAlive, "the steps must cover the whole truncation")
        }
        if isPowerLost { test.disk.losePower() } else { test.disk.cancelPowerFailure() }
        try test.restart()
        #expect(Set(try test.offsets() + test.setAsideOffsets()) == Set(all))
    }

    @Test func `a full disk prevents the entry and leaves the log unchanged`() throws {
        let test = try SetAsideLog()
        test.disk.isFull = true
        #expect(throws: FileError.self) { try test.setAsideAndTruncate(to: Offset(2)) }
        #expect(try test.offsets() == all)
        #expect(try test.store.entries().isEmpty)
    }

    /// The batches are the first of the log, one in the middle of a segment, the last of a sealed segment, and the
    /// last but one of the log.
    @Test(arguments: [0, 2, 7, 10])
    func `offline recovery loses no record to any single flipped bit in a batch header`(index: Int)
        throws
    {
        for bit in 0..<RecordBatchHeader.size * 8 {
            let test = try SetAsideLog()
            let place = test.places[index]
            let original = test.disk.bytes(of: place.path)?.array
            #expect(
                test.disk.flipBit(bit % 8, ofByte: place.bytes.lowerBound + bit / 8, in: place.path)
            )
            try test.restart(acceptsLoss: true)
            #expect(try test.offsets() == all, "bit \(bit)")
            #expect(test.log.logEndOffset == Offset(24), "bit \(bit)")
            #expect(!test.log.health.isIncomplete, "bit \(bit)")
            #expect(test.disk.bytes(of: place.path)?.array == original, "bit \(bit)")
        }
    }

    @Test func `offline recovery corrects a flipped bit in the header of the last batch`() throws {
        for bit in 0..<RecordBatchHeader.size * 8 {
            let test = try SetAsideLog()
            let place = test.places[11]
            #expect(
                test.disk.flipBit(bit % 8, ofByte: place.bytes.lowerBound + bit / 8, in: place.path)
            )
            try test.restart(acceptsLoss: true)
            #expect(try test.offsets() == all, "bit \(bit)")
            #expect(test.log.latestEpoch == LeaderEpoch(2), "bit \(bit)")
        }
    }

    /// The bytes are in the base offset, the length, the leader epoch, the magic byte, the CRC, the last offset delta
    /// and the producer ID.
    @Test(arguments: [0, 7, 11, 15, 16, 18, 26, 45], [5, 7, 11])
    func `the broker keeps a batch with a corrupt header unchanged, and appends after it`(
        byte: Int, index: Int
    ) throws {
        let test = try SetAsideLog()
        test.flipBit(2, ofByte: byte, inBatches: [index])
        let (corrupt, start) = (test.contents, Offset(Int64(index) * 2))
        for _ in 0..<2 {
            try test.restart()
            #expect(test.log.health.damagedRanges.map(\.offsets) == [start..<start + 2])
            #expect(try test.contents == corrupt && test.store.entries().isEmpty)
        }
        var batch = try SetAsideLog.batch([SharedBytes(utf8: "x")])
        _ = try test.log.append(&batch, epoch: LeaderEpoch(2), now: Timestamp(1000))
        try test.log.close()
        try test.restart(acceptsLoss: true)
        #expect(try test.log.health.isWhole && test.offsets() == all + [24])
    }

    /// The bytes are in the length, the magic byte, the CRC and the producer ID.
    @Test(arguments: [11, 16, 18, 45])
    func `the export of set-aside records corrects a flipped bit in a batch header`(byte: Int)
        throws
    {
        let test = try SetAsideLog()
        test.flipBit(2, ofByte: byte, inBatches: [5])
        #expect(try test.offsets() == all)
    }

    /// Without a manifest, only the neighboring batches and the CRC show the original header.
    @Test(arguments: [(0, 7), (6, 0), (8, 2), (11, 2), (13, 0), (16, 0), (18, 0), (26, 2), (45, 0)])
    func `offline recovery restores a header that no manifest describes`(byte: Int, bit: Int) throws
    {
        let test = try SetAsideLog()
        let original = test.contents
        test.removeManifest()
        test.flipBit(bit, ofByte: byte, inBatches: [9])
        try test.restart()
        #expect(test.log.logEndOffset == Offset(24) && !test.log.health.isWhole)
        try test.restart(acceptsLoss: true)
        #expect(test.contents == original && test.log.health.isWhole)
    }

    /// Bytes 2 and 5 are in the base offset, and byte 13 is in the leader epoch.
    @Test(arguments: [2, 5, 7, 13], [[0, 1], [1, 2], [2, 3], [8, 9, 10], [10, 11], [11]])
    func `offline recovery repairs the same flipped bit in adjacent batch headers`(
        byte: Int, indexes: [Int]
    ) throws {
        let test = try SetAsideLog()
        let original = test.contents
        test.flipBit(6, ofByte: byte, inBatches: indexes)
        try test.restart(
            LogCheckpointState(recoveryPoint: byte == 13 && indexes == [2, 3] ? Offset(8) : .zero),
            acceptsLoss: true)
        #expect(test.contents == original)
        #expect(test.log.logEndOffset == Offset(24) && test.log.latestEpoch == LeaderEpoch(2))
    }

    @Test(arguments: [true, false])
    func `a slightly raised base offset in the last batch does not move the log end offset`(
        isCleanShutdown: Bool
    )
        throws
    {
        let test = try SetAsideLog()
        try test.log.close()
        try test.overwrite([25], at: 7, ofBatch: 11)
        try test.restart(
            LogCheckpointState(wasCleanShutdown: isCleanShutdown, recoveryPoint: Offset(24)))
        #expect(test.log.logEndOffset == Offset(24) && !test.log.health.isWhole)
        try test.restart(acceptsLoss: true)
        #expect(try test.offsets() == all && test.log.logEndOffset == Offset(24))
    }

    @Test func `recovery keeps an offset gap that a follower has copied from a compacted log`()
        throws
    {
        let test = try SetAsideLog()
        let batch = try SetAsideLog.batch([SharedBytes(utf8: "x")], at: Offset(25))
        _ = try test.log.append(replicated: batch.bytes, now: Timestamp(1000))
        try test.restart()
        #expect(try test.offsets() == all + [25])
    }

    @Test(arguments: [true, false])
    func
        `a raised leader epoch that no manifest covers is lowered, and stays unreliable if other replicas exist`(
            isOnlyReplica: Bool
        ) throws
    {
        let test = try SetAsideLog()
        test.removeManifest()
        test.flipBit(2, ofByte: 15, inBatches: [10, 11])
        try test.restart()
        try test.log.setHasOtherReplicas(!isOnlyReplica)
        #expect(try test.log.lowerLeaderEpochs(above: LeaderEpoch(3)))
        #expect(try test.offsets() == all && test.log.latestEpoch ?? .none <= LeaderEpoch(3))
        #expect(test.log.loss?.unreliableOffset == (isOnlyReplica ? nil : Offset(20)))
    }

    @Test func `a leader epoch that the checkpoint file lists is kept when the metadata is older`()
        throws
    {
        let test = try SetAsideLog()
        try test.restart()
        #expect(try !test.log.lowerLeaderEpochs(above: LeaderEpoch(1)))
        #expect(test.log.loss?.unreliableOffset == nil && test.log.latestEpoch == LeaderEpoch(2))
    }

    @Test func `a persisted log start offset survives a power loss until a truncation lowers it`()
        throws
    {
        let test = try SetAsideLog()
        for (previous, start) in [(Offset.zero, Offset(3)), (Offset(3), Offset(6))] {
            try test.log.advanceLogStart(to: start)
            try test.log.persistLogStart(after: previous)
            #expect(test.log.durableLogStartOffset == previous)
            try test.log.flush()
            #expect(test.log.durableLogStartOffset == start)
            test.disk.losePower()
            try test.restart()
            #expect(test.log.logStartOffset == start)
        }
        try test.log.truncateFully(andStartAt: Offset(2), now: Timestamp(2000))
        try test.restart()
        #expect(test.log.logStartOffset == Offset(2))
    }

    @Test(arguments: [0, 2, 7, 10, 11])
    func `a flipped bit in the records of a batch costs only that batch`(index: Int) throws {
        let test = try SetAsideLog { _ in SharedBytes([UInt8](repeating: 0, count: 2000)) }
        #expect(
            test.disk.flipBit(
                1, ofByte: test.places[index].bytes.lowerBound + 1500, in: test.places[index].path))
        try test.restart()
        let start = Offset(Int64(index) * 2)
        #expect(test.log.health.damagedRanges.map(\.offsets) == [start..<start + 2])
        try test.restart(acceptsLoss: true)
        #expect(try test.offsets() == all.filter { $0 / 2 != Int64(index) })
        #expect(test.log.logEndOffset == Offset(24) && test.log.health.isWhole)
        let entry = try #require(try test.store.entries().first).entry
        #expect(entry.impact == .committed)
        #expect(try test.store.size(of: entry) == Int64(test.places[index].bytes.count))
    }

    /// Each value is a valid batch with the offset and epoch that would let it pass as part of the log.
    @Test(arguments: [0, 5, 7, 9])
    func `recovery does not resume at a batch that is embedded in a record's value`(index: Int)
        throws
    {
        let embedded = try all.map {
            try SetAsideLog.batch([SharedBytes(utf8: "x")], at: Offset($0 | 1)).bytes
        }
        let test = try SetAsideLog { embedded[$0] }
        try test.overwrite([UInt8](repeating: 0x5a, count: 40), at: 0, ofBatch: index)
        try test.restart(acceptsLoss: true)
        #expect(try test.offsets() == all.filter { $0 / 2 != Int64(index) })
    }

    @Test func `recovery truncates at an unwritten sector and sets the later batches aside`() throws
    {
        let test = try SetAsideLog { _ in SharedBytes([UInt8](repeating: 7, count: 2000)) }
        test.removeManifest()
        try test.overwrite([UInt8](repeating: 0, count: 1024), at: 500, ofBatch: 5)
        try test.restart()
        #expect(try test.offsets() == all.filter { $0 < 10 })
        #expect(try test.setAsideOffsets() == all.filter { $0 >= 12 })
        #expect(try test.store.entries().map(\.entry.impact) == [.possiblyCommitted])
        #expect(!test.log.health.isIncomplete)
    }

    @Test(arguments: [false, true])
    func `a partly lost batch counts as committed only if no other replica can supply it`(
        hasOtherReplicas: Bool
    ) throws {
        let test = try SetAsideLog()
        try test.log.setHasOtherReplicas(hasOtherReplicas)
        test.disk.resize(test.places[11].path, to: test.places[11].bytes.upperBound - 5)
        try test.restart()
        let expected: [SetAsideImpact] = [hasOtherReplicas ? .possiblyCommitted : .committed]
        #expect(try test.store.entries().map(\.entry.impact) == expected)
        #expect(test.log.loss?.provenEnd == Offset(24))
    }

    @Test func `recovery creates no entry for an incomplete last batch`() throws {
        let test = try SetAsideLog()
        test.removeManifest()
        test.disk.resize(test.places[11].path, to: test.places[11].bytes.upperBound - 5)
        try test.restart()
        #expect(test.log.logEndOffset == Offset(22))
        #expect(try test.store.entries().isEmpty)
    }

    @Test(arguments: 1..<120)
    func `a power loss at any step of replacing a corrupt batch costs only that batch`(steps: Int)
        throws
    {
        let test = try SetAsideLog(seed: UInt64(steps))
        try test.overwrite([UInt8](repeating: 0x5a, count: 40), at: 0, ofBatch: 5)
        test.disk.losePower(afterOperations: steps) { [unowned test] in test.process.end() }
        do { try test.restart(acceptsLoss: true) } catch { #expect(!test.process.isAlive) }
        if steps == 119 { #expect(test.process.isAlive, "the steps must cover the whole command") }
        test.disk.losePower()
        try test.restart(acceptsLoss: true)
        #expect(try test.offsets() == all.filter { $0 / 2 != 5 } && test.log.health.isWhole)
        #expect(try test.store.entries().first?.entry.offsets == Offset(10)..<Offset(12))
    }

    @Test(arguments: [true, false])
    func `a stray log counts as committed only if it has a topic ID`(hasTopicID: Bool) throws {
        let test = try SetAsideLog()
        let path = try #require(try test.log.renameAsStray(UUID(high: 1, low: 2)))
        if !hasTopicID { try test.files.remove("\(path)/partition.metadata") }
        let impacts = try test.store.moveStrayLogsIn(now: Timestamp(5000)) { 1 }.map(\.impact)
        #expect(impacts == [hasTopicID ? .committed : .possiblyCommitted])
    }

    @Test func `a stray log is moved into the store and stays until it is discarded`() throws {
        let test = try SetAsideLog()
        _ = try test.log.renameAsStray(UUID(high: 1, low: 2))
        let entry = try #require(try test.store.moveStrayLogsIn(now: Timestamp(5000)) { 1 }.first)
        #expect(try test.store.faultEntries().map(\.entry) == [entry])
        #expect(entry.offsets == Offset(0)..<Offset(24) && entry.topicID == test.log.topicID)
        #expect(try test.setAsideOffsets() == all)
        #expect(!entry.isExpired(after: .zero, now: Timestamp(.max)))
        try test.store.remove(entry)
        #expect(try test.files.list(test.store.path).isEmpty)
    }

    @Test(arguments: [(SetAsideReason.truncation, SetAsideImpact.committed), (.strayLog, .noLoss)])
    func `truncated records and empty stray logs expire after the retention time`(
        reason: SetAsideReason, impact: SetAsideImpact
    ) {
        var entry = SetAsideEntry(
            reason, of: TopicPartition("orders", 0), topicID: nil, offsets: nil, at: 5000,
            uniqueID: 1)
        entry.impact = impact
        #expect(!entry.isExpired(after: .seconds(1), now: 5999))
        #expect(entry.isExpired(after: .seconds(1), now: 6000))
    }
}
