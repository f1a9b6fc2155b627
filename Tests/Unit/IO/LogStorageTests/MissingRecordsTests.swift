import Bytes
import LogDirectories
import LogIntegrity
import Model
import Ports
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Detection of missing segments")
struct MissingRecordsTests {
    enum Stop: CaseIterable { case clean, killedAfterCheckpoint, killedBeforeCheckpoint }

    enum Damage: CaseIterable {
        case deleted, deletedWithIndexes, emptied, cutAtBatch, cutInHeader, cutInRecords
        case firstDeleted, firstTwoDeleted, adjacent, separate

        var missing: [Range<Offset>] {
            switch self {
            case .deleted, .deletedWithIndexes, .emptied: [4..<8]
            case .cutAtBatch, .cutInHeader, .cutInRecords: [5..<8]
            case .firstDeleted: [0..<4]
            case .firstTwoDeleted: [0..<8]
            case .adjacent: [5..<16]
            case .separate: [0..<4, 8..<12]
            }
        }
    }

    /// Builds a synced log of four sealed segments with four offsets each, and an active segment. Producer 1 aborts
    /// offsets 2 and 4 at offset 6. Producer 2 aborts offset 7 at offset 9, and commits offset 11 at offset 13.
    private func written(seed: UInt64 = 1) throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(seed: seed, configuration)
        for offset in 0..<17 {
            if offset % 4 == 0 { try test.log.roll(now: 1000) }
            switch offset {
            case 2, 4: try test.send(1, Int32(offset / 4))
            case 7, 11: try test.send(2, Int32(offset / 8))
            case 6: try test.endTransaction(1, commit: false)
            case 9, 13: try test.endTransaction(2, commit: offset == 13)
            default: try test.append([offset], size: 40, time: 1000 + Int64(offset))
            }
            try test.log.complete(test.log.prepareFlush())
        }
        return test
    }

    private func path(_ base: Offset, _ kind: SegmentFileKind = .log) -> String {
        "\(TestLog.directory)/\(SegmentFileName(base, kind))"
    }

    private func restart(
        _ test: inout TestLog, _ stop: Stop = .clean, wasUsedByKafka: Bool = false,
        whileStopped change: (MemoryFileSystem) throws -> Void = { _ in }
    ) throws {
        if stop == .clean { try test.log.close() }
        if stop == .clean { test.save() }
        if stop == .killedAfterCheckpoint { try test.checkpoint() }
        test.system.crash(keepEverything: true)
        try change(test.system)
        if wasUsedByKafka { try test.removeManifest() }
        var history = test.saved
        history.wasCleanShutdown = stop == .clean
        test.log = try TestLog.open(test.system, test.configuration, history)
    }

    private func inflict(_ damage: Damage, on system: MemoryFileSystem) throws {
        func remove(_ bases: Offset...) throws {
            for base in bases { try system.remove(path(base)) }
        }
        func cut(_ base: Offset, afterFirstBatch extra: Int) throws {
            let bytes = try #require(system.contents(path(base)))
            let size = try RecordBatchView(SharedBytes(bytes)).sizeInBytes
            system.write(Array(bytes[..<(size + extra)]), to: path(base))
        }
        switch damage {
        case .deleted: try remove(4)
        case .deletedWithIndexes:
            for kind in SegmentFileKind.allCases { try system.remove(path(4, kind)) }
        case .emptied: system.write([], to: path(4))
        case .cutAtBatch: try cut(4, afterFirstBatch: 0)
        case .cutInHeader: try cut(4, afterFirstBatch: 20)
        case .cutInRecords: try cut(4, afterFirstBatch: 80)
        case .firstDeleted: try remove(0)
        case .firstTwoDeleted: try remove(0, 4)
        case .adjacent:
            try cut(4, afterFirstBatch: 0)
            system.write([], to: path(8))
            try remove(12)
        case .separate: try remove(0, 8)
        }
    }

    private func aborted(_ test: TestLog) throws -> [ClosedRange<Offset>] {
        try test.log.abortedTransactions(from: test.log.logStartOffset, to: test.log.logEndOffset)
            .map { $0.firstOffset...$0.lastOffset }
    }

    /// Expects that the log equals `other`, and that the scrubber finds no fault in it.
    private func expectIntact(_ test: TestLog, like other: TestLog) throws {
        #expect(test.log.health.missingRanges.isEmpty)
        #expect(try test.readAll().map(\.crc) == other.readAll().map(\.crc))
        #expect(try aborted(test) == aborted(other))
        #expect(test.log.lastStableOffset(highWatermark: 17) == 17)
        for segment in test.log.segments.dropLast() {
            var scan = SegmentIntegrityScan(segment, isSealed: true, epochs: test.log.epochs)
            if case .corrupt(let corruption) = try scan.step() { Issue.record("\(corruption)") }
        }
    }

    @Test(arguments: Damage.allCases, Stop.allCases)
    func `missing records are detected at every startup, and never served`(
        damage: Damage, stop: Stop
    ) throws {
        var test = try written()
        try restart(&test, stop)
        try restart(&test, stop) { try inflict(damage, on: $0) }
        #expect(test.log.loss?.unreliableOffset == nil)
        for _ in 0..<2 {
            #expect(test.log.health.missingRanges.map(\.offsets) == damage.missing)
            #expect(test.log.logStartOffset == 0 && test.log.logEndOffset == 17)
            #expect(throws: LogError.missingRecords(damage.missing[0])) { try test.readAll() }
            try restart(&test, stop)
        }
    }

    @Test func `a transaction whose marker is missing is hidden from read_committed consumers`()
        throws
    {
        var test = try written()
        try restart(&test) { try inflict(.deletedWithIndexes, on: $0) }
        #expect(test.log.health.missingRanges.map(\.firstUndecidedOffset) == [2])
        #expect(try test.log.abortedTransactions(from: 0, to: 2).isEmpty)
        #expect(throws: LogError.missingRecords(4..<8)) {
            try test.log.abortedTransactions(from: 0, to: 3)
        }
        #expect(throws: LogError.missingRecords(4..<8)) { try test.log.lookUp(1005) }
        #expect(try test.log.lookUp(1010)?.offset == 10)
    }

    @Test(arguments: [Damage.deleted, .cutInRecords, .firstTwoDeleted], [true, false])
    func `a crash at any step of accepting a loss never exposes aborted records`(
        damage: Damage, keepsUnsyncedData: Bool
    ) throws {
        var other = try written()
        try restart(&other) { try inflict(damage, on: $0) }
        try other.log.acceptMissingRecords(now: 2000)
        for steps in 0... {
            var test = try written(seed: UInt64(steps))
            try restart(&test) { try inflict(damage, on: $0) }
            try test.system.syncDirectory(TestLog.directory)
            test.system.entryChangeOrder = .kept
            test.system.stepsUntilCrash = steps
            let isComplete = (try? test.log.acceptMissingRecords(now: 2000)) != nil
            test.system.stepsUntilCrash = .max
            try test.crashAndStart(keepEverything: keepsUnsyncedData)
            try test.log.acceptMissingRecords(now: 2000)
            try expectIntact(test, like: other)
            if isComplete { return #expect(steps > 5) }
        }
    }

    @Test func `accepting a loss aborts only the transactions whose markers are missing`() throws {
        for (base, expected) in [(4, [2...4, 7...9]), (12, [2...6, 7...9, 11...12])]
            as [(Offset, [ClosedRange<Offset>])]
        {
            var test = try written()
            try restart(&test) { try $0.remove(path(base)) }
            let lostEnd = test.log.health.missingRanges.last?.offsets.upperBound
            try test.log.acceptMissingRecords(now: 2000)
            #expect(test.log.tombstoneRemovalEnd == lostEnd)
            try restart(&test)
            try expectIntact(test, like: test)
            #expect(try aborted(test) == expected)
            #expect(try test.readAll().count == 15)
        }
    }

    @Test(arguments: [0, 20, nil] as [Int?], Stop.allCases)
    func `a missing or shortened transaction index is rebuilt`(size: Int?, stop: Stop) throws {
        var test = try written()
        try test.send(3, 0)
        try test.endTransaction(3, commit: false)
        try restart(&test, stop) { system in
            for name in system.names(TestLog.directory) where name.hasSuffix(".txnindex") {
                let path = "\(TestLog.directory)/\(name)"
                let bytes = system.contents(path) ?? []
                try system.remove(path)
                if let size { system.write(Array(bytes.prefix(size)), to: path) }
            }
        }
        #expect(try aborted(test) == [2...6, 7...9, 17...18])
    }

    @Test func `a segment file that is restored from a backup ends the loss`() throws {
        var (test, other) = (try written(), try written())
        let backup = try #require(test.system.contents(path(4)))
        try restart(&test) { try inflict(.cutInRecords, on: $0) }
        try restart(&test) { $0.write(backup, to: path(4)) }
        try restart(&other)
        #expect(try test.readAll().count == 17)
        #expect(try aborted(test) == aborted(other))
    }

    @Test(arguments: Damage.allCases)
    func `a segment that is deleted or shortened while the log is open is detected`(
        damage: Damage
    ) throws {
        var test = try written()
        #expect(try !test.log.detectLostSegments(now: 0))
        try inflict(damage, on: test.system)
        #expect(try test.log.detectLostSegments(now: 0))
        #expect(test.log.health.missingRanges.map(\.offsets) == damage.missing)
        try restart(&test)
        #expect(test.log.health.missingRanges.map(\.offsets) == damage.missing)
    }

    @Test(arguments: [true, false])
    func `an active segment that is deleted or emptied while the log is open is an error`(
        isDeleted: Bool
    ) throws {
        let test = try written()
        try test.log.checkActiveSegmentFile()
        #expect(test.log.activeSegmentPath == path(16))
        if isDeleted {
            try test.system.remove(path(16))
        } else {
            test.system.write([], to: path(16))
        }
        #expect(throws: LogError.self) { try test.log.checkActiveSegmentFile() }
    }

    @Test(arguments: [[12, 16], [0, 4, 8, 12, 16]] as [[Offset]])
    func `the loss of the newest segments is reported without a checkpoint`(bases: [Offset]) throws
    {
        var test = try written()
        try restart(&test, .killedBeforeCheckpoint) {
            for base in bases { try $0.remove(path(base)) }
        }
        #expect(test.log.health.isIncomplete)
        #expect(test.log.health.loss?.provenEnd == 17)
    }

    @Test(arguments: [[16], [12, 16], [0, 4, 8, 12, 16]] as [[Offset]])
    func `a log without another copy does not open without its newest segments`(bases: [Offset])
        throws
    {
        var test = try written()
        test.configuration.isOnlyCopy = true
        #expect(throws: LogError.missingRecords(bases[0]..<17)) {
            try restart(&test, .killedBeforeCheckpoint) {
                for base in bases { try $0.remove(path(base)) }
            }
        }
    }

    @Test(arguments: [Damage.deleted, .firstTwoDeleted])
    func `a truncation among missing records ends the log before them`(damage: Damage) throws {
        var test = try written()
        try restart(&test) { try inflict(damage, on: $0) }
        try test.log.truncate(to: 6, now: 0)
        #expect(test.log.logEndOffset == damage.missing[0].lowerBound)
        try test.append([1])
        try restart(&test)
        #expect(test.log.health.missingRanges.isEmpty)
        #expect(try test.readAll().last?.baseOffset == damage.missing[0].lowerBound)
    }

    @Test
    func `a follower must rebuild a transactional log if no snapshot follows the missing records`()
        throws
    {
        var test = try written()
        try restart(&test) { system in
            try inflict(.deleted, on: system)
            for base in [8, 12, 16, 17] as [Offset] {
                try system.remove(path(base, .producerSnapshot))
            }
        }
        #expect(test.log.loss?.unreliableOffset == 4)
    }

    @Test(arguments: 0..<30)
    func `segments that the log deletes itself are not reported after a power failure`(seed: Int)
        throws
    {
        var test = try written(seed: UInt64(seed))
        try test.log.advanceLogStart(to: 9)
        test.system.stepsUntilCrash = seed
        _ = try? test.log.deleteSegmentsBelowStart()?.perform(on: test.system)
        test.system.stepsUntilCrash = .max
        test.system.entryChangeOrder = .kept
        try test.crashAndStart()
        #expect(test.log.health.missingRanges.isEmpty)
    }

    @Test func `the manifest needs no sync of its own for a commit that follows a roll`() throws {
        var test = try TestLog()
        for value in 0..<4 {
            try test.append([value])
            let request = try #require(test.log.prepareFlush())
            #expect(request.paths.contains(.file(TestLog.manifestPath)) == (value == 0))
            try test.log.complete(request)
            try test.log.roll(now: 0)
        }
    }

    /// Builds a compacted log with the segments 0 (offset 0), 3 (empty) and 6 (offsets 6 and 8).
    private func compacted() throws -> TestLog {
        var test = try TestLog()
        for (offset, key) in ["a", "x", "x", "x", "x", "x", "b", "x", "x"].enumerated() {
            if offset % 3 == 0 { try test.log.roll(now: 1000) }
            try test.append([(key, "v")])
        }
        try test.close()
        test.log.configuration.segmentBytes = 250
        try test.clean()
        #expect(test.log.segments.map { $0.recordsEnd } == [1, 3, 9, 10])
        return test
    }

    @Test(arguments: Stop.allCases)
    func `the gaps of a compacted log are not reported, even without the cleaner checkpoint`(
        stop: Stop
    )
        throws
    {
        var test = try compacted()
        test.saved.cleanedUpTo = .zero
        try restart(&test, stop)
        try restart(&test, stop) { try $0.remove(path(3)) }
        #expect(test.log.health.missingRanges.isEmpty)
        #expect(try test.contents().map(\.key) == ["a", "b", "x", "last"])
    }

    @Test(arguments: [(0, 0..<3), (6, 6..<9)] as [(Offset, Range<Offset>)])
    func `a lost compacted segment stops compaction`(base: Offset, missing: Range<Offset>) throws {
        var test = try compacted()
        try restart(&test) { try $0.remove(path(base)) }
        #expect(test.log.health.missingRanges.map(\.offsets) == [missing])
        try test.close()
        #expect(try test.logToClean(at: 2000) == nil)
    }

    @Test func `the gaps that Apache Kafka has left are valid, and later losses are detected`()
        throws
    {
        var test = try written()
        try restart(&test, wasUsedByKafka: true) { try inflict(.separate, on: $0) }
        try restart(&test)
        #expect(test.log.health.missingRanges.isEmpty && test.log.logStartOffset == 4)
        try restart(&test) { try $0.remove(path(12)) }
        #expect(test.log.health.missingRanges.map(\.offsets) == [12..<16])
    }

    @Test(arguments: [Damage.deleted, .emptied, .cutAtBatch, .cutInRecords])
    func `a metadata log without another copy does not open with missing records`(damage: Damage)
        throws
    {
        let test = try written()
        try inflict(damage, on: test.system)
        var configuration = LogConfiguration()
        configuration.isOnlyCopy = true
        let error = #expect(throws: LogError.self) {
            try PartitionLog.open(
                .metadata, topicID: nil, in: TestLog.directory, configuration: configuration,
                on: test.system, now: 0)
        }
        guard case .midLogCorruption? = error else { throw error ?? LogError.closed }
    }
}
