import Bytes
import Model
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Detection and repair of corrupt segments")
struct SegmentCorruptionTests {
    /// Builds a checkpointed log with two sealed segments of several batches each, and an active segment.
    private func written() throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(configuration)
        for turn in 0..<2 {
            for value in 0..<5 {
                try test.append(
                    [value, value + 1], size: 40, epoch: LeaderEpoch(Int32(turn)),
                    time: Int64(1000 + 10 * value))
            }
            try test.log.roll(now: 1000)
        }
        try test.append([9], epoch: 1)
        try test.checkpoint()
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        return test
    }

    /// Scans a whole segment. Returns the scan and the corruption found, or nil if the segment is intact.
    private func damage(_ test: TestLog, from offset: Offset = .zero) throws
        -> (SegmentIntegrityScan, SegmentIntegrityScan.Corruption?)
    {
        var scan = try #require(test.log.scan(from: offset, below: test.log.logEndOffset))
        while true {
            switch try scan.step() {
            case .inProgress: continue
            case .intact: return (scan, nil)
            case .corrupt(let damage): return (scan, damage)
            case .deleted: throw LogError.closed
            }
        }
    }

    private func path(_ kind: String) -> String {
        TestLog.directory + "/00000000000000000000." + kind
    }

    private func flip(_ bit: Int, of byte: Int, _ kind: String, _ test: TestLog) throws {
        var bytes = try #require(test.system.contents(path(kind)))
        bytes[byte] ^= 1 << UInt8(bit)
        test.system.write(bytes, to: path(kind))
        for segment in test.log.segments { segment.release() }
    }

    @Test func `batches before a corrupt batch header remain readable`() throws {
        var test = try written()
        try test.stopAndStart()
        let bytes = try #require(test.system.contents(path("log")))
        let second = 12 + bytes[8..<12].reduce(0) { $0 << 8 | Int($1) }
        try flip(6, of: second + 8, "log", test)
        let slice = try test.log.read(from: 0, upTo: 2, maxBytes: 10_000, minOneBatch: true)
        #expect(slice.count == second)
    }

    /// Flips a bit in the base offset, length, magic byte, CRC or records of the batch with the offsets 4 and 5.
    @Test(arguments: [7, 8, 16, 18, 100], [5, 6, 7, 10] as [Offset])
    func `a corrupt batch is corruption only if it has a record at or above the log start offset`(
        byte: Int, logStart: Offset
    ) throws {
        var test = try written()
        try test.stopAndStart()
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        let size = try #require(test.system.contents(path("log"))).count / 5
        try flip(6, of: 2 * size + byte, "log", test)
        try test.log.advanceLogStart(to: logStart)
        let (scan, corruption) = try damage(test)
        #expect(corruption?.offset == (logStart == 5 ? 5 : nil))
        guard corruption == nil else { return }
        try test.log.segmentVerified(scan)
        #expect(test.log.health.isWhole)
        #expect(try test.readAll().count == 11 - Int(logStart.rawValue) / 2)
    }

    @Test func `a scan that has skipped corrupt deleted records still finds later corruption`()
        throws
    {
        let test = try written()
        let size = try #require(test.system.contents(path("log"))).count / 5
        for batch in [1, 4] { try flip(0, of: batch * size + 100, "log", test) }
        try test.log.advanceLogStart(to: 4)
        #expect(try damage(test).1?.offset == 8)
    }

    /// Repairs the segment with batches from `other`. Returns true if the repair completed.
    private func repair(_ test: TestLog, _ scan: SegmentIntegrityScan, from other: TestLog?) throws
        -> Bool
    {
        let job = try #require(try test.log.beginRepair(scan, now: 2000))
        while true {
            switch try job.step() {
            case .inProgress: continue
            case .needsBatches(let offset, let end):
                guard let other else {
                    try test.log.cleaningFailed(job)
                    try job.discard()
                    return false
                }
                #expect(offset < end)
                let slice = try other.log.read(
                    from: offset, upTo: other.log.logEndOffset, maxBytes: 300,
                    minOneBatch: true)
                try job.supply(slice.load())
            case .ready(let group, _):
                try #require(try test.log.replaceSegments(group, of: job, now: 2000))
                    .perform(on: test.system)
            case .done(let outcome):
                test.log.cleaningEnded(job, outcome)
                return true
            case .closed: return false
            }
        }
    }

    @Test func `an integrity scan finds no corruption in intact segments`() throws {
        let test = try written()
        let (first, none) = try damage(test)
        #expect(none == nil)
        #expect(first.nextOffset == 10)
        #expect(try damage(test, from: first.nextOffset).1 == nil)
        // The idle active segment can be scanned too.
        let (open, damage) = try damage(test, from: 20)
        #expect(damage == nil)
        #expect(open.nextOffset == 21)
        #expect(test.log.scan(from: 21, below: test.log.logEndOffset) == nil)
        #expect(test.log.scan(at: 13, below: test.log.logEndOffset)?.baseOffset == 10)
        #expect(test.log.scan(from: 0, below: 9) == nil)
    }

    @Test func `an integrity scan does not check leader epochs below the log start offset`() throws
    {
        let test = try written()
        try test.log.advanceLogStart(to: 14)
        #expect(try damage(test, from: 10).1 == nil)
    }

    @Test(arguments: ["log", "index", "timeindex"])
    func `a flipped bit in any byte of a segment file is detected and repaired from a replica`(
        kind: String
    ) throws {
        let whole = try written()
        let expected = try #require(whole.system.contents(path("log")))
        let count = try #require(whole.system.contents(path(kind))).count
        var random = PRNG(seed: 5)
        for byte in 0..<count {
            let test = try written()
            try flip(random.nextInt(8), of: byte, kind, test)
            let (scan, found) = try damage(test)
            let damage = try #require(found, "byte \(byte) of .\(kind)")
            #expect(damage.path == path(kind) || kind == "log")
            #expect(try repair(test, scan, from: whole), "byte \(byte)")
            #expect(test.system.contents(path("log")) == expected, "byte \(byte)")
            #expect(try self.damage(test).1 == nil)
            #expect(try test.readAll() == whole.readAll())
        }
    }

    @Test func `a segment with wrong base offsets in any two batches is repaired from a replica`()
        throws
    {
        let whole = try written()
        let expected = try #require(whole.system.contents(path("log")))
        let batchSize = expected.count / 5
        for first in 0..<4 {
            for (second, bits) in (first + 1..<5).flatMap({ batch in (0..<9).map { (batch, $0) } })
            {
                let test = try written()
                // Byte 7 is the lowest byte of the base offset.
                try flip(bits / 3, of: first * batchSize + 7, "log", test)
                try flip(bits % 3, of: second * batchSize + 7, "log", test)
                let isRepaired = try repair(test, damage(test).0, from: whole)
                try #require(
                    isRepaired && test.system.contents(path("log")) == expected,
                    "batches \(first) and \(second), bits \(bits)")
            }
        }
    }

    @Test func `a corrupt segment is left unchanged when no replica has the records`() throws {
        let whole = try written()
        var test = try written()
        try flip(3, of: 300, "log", test)
        let before = test.system.contents(path("log"))
        let (scan, found) = try damage(test)
        #expect(found != nil)
        #expect(try repair(test, scan, from: nil) == false)
        #expect(test.system.contents(path("log")) == before)
        #expect(test.system.names(TestLog.directory).allSatisfy { !$0.hasSuffix(".cleaned") })
        // The repair succeeds once a replica has the records.
        #expect(try repair(test, scan, from: whole))
        try test.crashAndStart()
        #expect(try test.readAll() == whole.readAll())
    }

    @Test
    func `a corrupt segment can be repaired from a lagging replica that has the affected offsets`()
        throws
    {
        let whole = try written()
        let test = try written()
        try flip(3, of: 150, "log", test)
        let (scan, found) = try damage(test)
        let midLogCorruption = try #require(found)
        var behind = try TestLog()
        for value in 0..<5 where behind.log.logEndOffset < midLogCorruption.end {
            try behind.append(
                [value, value + 1], size: 40, epoch: 0, time: Int64(1000 + 10 * value))
        }
        #expect(behind.log.logEndOffset < scan.nextOffset)
        #expect(try repair(test, scan, from: behind))
        #expect(try damage(test).1 == nil)
        #expect(try test.readAll() == whole.readAll())
    }

    @Test func `a segment repair rejects batches from a different leader epoch`() throws {
        let test = try written()
        try flip(3, of: 150, "log", test)
        var other = try TestLog()
        for value in 0..<5 { try other.append([value, value + 1], size: 40, epoch: 3) }
        let scan = try damage(test).0
        let job = try #require(try test.log.beginRepair(scan, now: 2000))
        while case .inProgress = try job.step() {}
        guard case .needsBatches(let offset, let end) = try job.step() else {
            Issue.record("no batches were requested")
            return
        }
        let bytes = try other.log.read(from: offset, upTo: end, maxBytes: 300, minOneBatch: true)
            .load()
        #expect(throws: LogError.unexpectedEpoch(3, at: offset)) { try job.supply(bytes) }
        try test.log.cleaningFailed(job)
        try job.discard()
    }

    /// Builds two replicas of a log. One is compacted until no trace of a deleted key or an aborted transaction
    /// remains.
    private func compacted() throws -> (test: TestLog, whole: TestLog) {
        var (test, whole) = (try TestLog(), try TestLog(seed: 2))
        func both(_ body: (inout TestLog) throws -> Void) throws {
            try body(&test)
            try body(&whole)
        }
        var rules = CleanerConfig()
        (rules.minCleanableRatio, rules.deleteRetention) = (0, .zero)
        try both { log in
            try log.append([("a", "1")])
            try log.append([("deleted", "back")])
            try log.append([("aborted", "back")], producer: 7, sequence: 0, transactional: true)
            try log.append([("b", "1")])
            try log.append([("c", "1")])
            try log.append([("d", "1")])
            try log.end(7, isCommit: false)
            try log.append([("deleted", nil)])
            try log.append([("later", "1")], producer: 7, sequence: 1, transactional: true)
            try log.end(7, isCommit: true)
        }
        for round in 1...4 as ClosedRange<Int64> {
            try both { try $0.close() }
            try test.clean(rules, at: 2000 * round)
        }
        #expect(try test.contents().map(\.key).prefix(5) == ["a", "b", "c", "d", "later"])
        #expect(try test.headers().filter(\.isControl).count == 1)
        return (test, whole)
    }

    /// A replica that has not been compacted yet still has deleted values. Copying them would make them reappear
    /// without their tombstones.
    @Test func `repairing a compacted segment does not restore batches that compaction removed`()
        throws
    {
        let (test, whole) = try compacted()
        let before = try #require(test.system.contents(path("log")))
        let sizes = try test.headers().map(\.sizeInBytes)
        // Two removed batches precede the second one. Length and magic bytes are skipped, because corrupting them hides
        // the batch boundaries.
        let second = sizes[0] + 17..<sizes[0] + sizes[1]
        let third = sizes[0] + sizes[1]..<sizes[0] + sizes[1] + sizes[2]
        for byte in Array(second) + third
        where !(8..<12).contains(byte - third.lowerBound) && byte != third.lowerBound + 16 {
            try flip(byte % 7, of: byte, "log", test)
            let (scan, found) = try damage(test)
            #expect(found != nil, "byte \(byte)")
            #expect(try repair(test, scan, from: whole), "byte \(byte)")
            #expect((test.system.contents(path("log")) == before) as Bool, "byte \(byte)")
        }
    }

    @Test func `repairing a compacted segment fails when its batch boundaries are corrupt`() throws
    {
        let (test, whole) = try compacted()
        let start = try test.headers()[0].sizeInBytes
        try flip(3, of: start + 10, "log", test)
        let scan = try damage(test).0
        #expect(throws: LogError.self) { try repair(test, scan, from: whole) }
    }

    @Test func `a segment repair fails when the other replica has compacted the missing records`()
        throws
    {
        let (test, whole) = try compacted()
        let start = try whole.headers()[0].sizeInBytes
        try flip(3, of: start + 10, "log", whole)
        let scan = try damage(whole).0
        #expect(throws: LogError.self) { try repair(whole, scan, from: test) }
    }

    @Test
    func `a segment repair rejects corrupt or empty data from a replica and requests it again`()
        throws
    {
        let test = try written()
        try flip(3, of: 300, "log", test)
        let job = try #require(try test.log.beginRepair(damage(test).0, now: 2000))
        while true {
            guard case .inProgress = try job.step() else { break }
        }
        let bad = try written()
        try flip(3, of: 300, "log", bad)
        let bytes = try SharedBytes(#require(bad.system.contents(path("log"))))
        #expect(throws: LogError.self) { try job.supply(bytes) }
        #expect(throws: LogError.self) { try job.supply(.empty) }
        guard case .needsBatches = try job.step() else {
            Issue.record("the rejected batches were not requested again")
            return
        }
        try test.log.cleaningFailed(job)
        try job.discard()
    }

    /// Builds a log with two sealed segments that contain committed and aborted transactions of two producers.
    private func withTransactions() throws -> TestLog {
        var test = try TestLog()
        func data(_ producer: ProducerID, _ sequence: Int32) throws {
            try test.send(producer, sequence)
        }
        try data(7, 0)
        try data(8, 0)
        try data(7, 1)
        try test.endTransaction(7, commit: false)
        try data(7, 2)
        try test.endTransaction(8, commit: false)
        try test.endTransaction(7, commit: true)
        try data(8, 1)
        try test.log.roll(now: 1000)
        try data(8, 2)
        try test.endTransaction(8, commit: false)
        try data(7, 3)
        try test.endTransaction(7, commit: false)
        try test.log.roll(now: 1000)
        try data(7, 4)
        try test.checkpoint()
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        return test
    }

    @Test func `a corrupt transaction index is detected and rebuilt from the batches`()
        throws
    {
        let test = try withTransactions()
        let whole = try #require(test.system.contents(path("txnindex")))
        #expect(whole.count == 2 * 34)
        #expect(try damage(test).1 == nil)
        for bit in 0..<whole.count * 8 {
            try flip(bit % 8, of: bit / 8, "txnindex", test)
            let (scan, found) = try damage(test)
            #expect(found?.isInRecords == false, "bit \(bit)")
            #expect(found?.path == path("txnindex"), "bit \(bit)")
            #expect(try repair(test, scan, from: nil), "bit \(bit)")
            #expect((test.system.contents(path("txnindex")) == whole) as Bool, "bit \(bit)")
        }
        let others = [
            Array(whole.dropLast(34)), Array(whole.dropFirst(34)), whole + whole,
            Array(whole.dropLast(1)), [],
        ]
        for bytes in others {
            test.system.write(bytes, to: path("txnindex"))
            for segment in test.log.segments { segment.release() }
            let (scan, found) = try damage(test)
            #expect(found?.path == path("txnindex"))
            #expect(try repair(test, scan, from: nil))
            #expect((test.system.contents(path("txnindex")) == whole) as Bool)
        }
        #expect(try damage(test).1 == nil)
    }

    @Test func `a corrupt transaction index is repaired safely when a transaction spans segments`()
        throws
    {
        var test = try withTransactions()
        let second = TestLog.directory + "/00000000000000000008.txnindex"
        let whole = try #require(test.system.contents(second))
        let right = try entries(whole)
        #expect(right.map(\.firstOffset) == [7, 10])
        #expect(try damage(test, from: 8).1 == nil)
        // Corrupt the file across a restart, so that the in-memory entries are gone.
        for bit in 0..<whole.count * 8 {
            var bytes = whole
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            test.system.write(bytes, to: second)
            try test.stopAndStart()
            test.log.recoveryPointWritten(test.log.recoveryPoint)
            let (scan, found) = try damage(test, from: 8)
            if found != nil { #expect(try repair(test, scan, from: nil)) }
            let repaired = try entries(#require(test.system.contents(second)))
            #expect(repaired.map(\.producerID) == right.map(\.producerID), "bit \(bit)")
            #expect(repaired.map(\.lastOffset) == right.map(\.lastOffset), "bit \(bit)")
            // The exact first offset is unknown for a transaction that may have started in an earlier segment.
            #expect(repaired[0].firstOffset <= 8, "bit \(bit)")
            #expect(repaired[1].firstOffset == 10 || repaired[1].firstOffset < 8, "bit \(bit)")
            // A last stable offset that is too low only makes a fetch search further.
            #expect(zip(repaired, right).allSatisfy { $0.lastStableOffset <= $1.lastStableOffset })
        }
    }

    private func entries(_ bytes: [UInt8]) throws -> [AbortedTransaction] {
        var reader = ByteReader(SharedBytes(bytes))
        return try (0..<bytes.count / 34).map { _ in try AbortedTransaction(from: &reader) }
    }

    @Test
    func `the integrity scan covers an active segment only after it is rolled and checkpointed`()
        throws
    {
        var test = try written()
        try test.append([10], epoch: 1)
        #expect(test.log.scan(at: 20, below: test.log.logEndOffset) == nil)
        try test.log.close(segmentAt: 13, now: 2000)
        #expect(test.log.segments.map(\.baseOffset) == [0, 10, 20])
        try test.log.close(segmentAt: 20, now: 2000)
        try test.append([11], epoch: 1)
        try test.log.close(segmentAt: 20, now: 2000)
        #expect(test.log.segments.map(\.baseOffset) == [0, 10, 20, 22])
        try test.checkpoint()
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        try test.append([12], epoch: 1)
        #expect(test.log.scan(at: 20, below: test.log.logEndOffset)?.nextOffset == 22)
    }

    @Test func `a corrupt active segment is rolled and then repaired`() throws {
        let whole = try written()
        let test = try written()
        let open = TestLog.directory + "/00000000000000000020.log"
        var bytes = try #require(test.system.contents(open))
        bytes[70] ^= 4
        test.system.write(bytes, to: open)
        for segment in test.log.segments { segment.release() }
        let (scan, found) = try damage(test, from: 20)
        #expect(found?.offset == 20)
        #expect(found?.end == 21)
        #expect(try repair(test, scan, from: whole))
        #expect(test.log.segments.map(\.baseOffset) == [0, 10, 20, 21])
        #expect(try test.readAll() == whole.readAll())
    }

    @Test func `no repair starts for a segment that was truncated after its integrity scan`() throws
    {
        let test = try written()
        let (scan, _) = try damage(test)
        #expect(test.log.containsSegment(scan))
        try test.log.truncate(to: 4, now: 2000)
        #expect(!test.log.containsSegment(scan))
        #expect(try test.log.beginRepair(scan, now: 2000) == nil)
    }
}
