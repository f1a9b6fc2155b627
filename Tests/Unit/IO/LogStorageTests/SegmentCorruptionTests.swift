import Bytes
import LogDirectories
import LogIntegrity
import Model
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Detection of corrupt segments")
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

    /// Scans the first segment to its end and records the result. Returns the offsets of the damaged ranges.
    private func scrub(_ test: TestLog) throws -> [Range<Offset>] {
        var scan = try #require(test.log.scan(from: 0, below: test.log.logEndOffset))
        for _ in 0..<100 {
            guard case .intact = try scan.step() else { continue }
            try test.log.segmentVerified(scan)
            return test.log.health.damagedRanges.map(\.offsets)
        }
        throw LogError.closed
    }

    private func rebuildIndex(_ test: TestLog, from offset: Offset = .zero) throws -> Bool {
        let (scan, found) = try damage(test, from: offset)
        let corruption = try #require(found)
        #expect(!corruption.isInRecords)
        return try test.log.rebuildIndex(at: corruption.path, of: scan, now: 2000)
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

    @Test func `a flipped bit in any byte of a segment damages only its batch`() throws {
        let count = try #require(try written().system.contents(path("log"))).count
        var random = PRNG(seed: 5)
        for byte in 0..<count {
            let test = try written()
            try flip(random.nextInt(8), of: byte, "log", test)
            let start = Offset(Int64(byte / (count / 5) * 2))
            #expect(try scrub(test) == [start..<start + 2], "byte \(byte)")
            #expect(throws: LogError.self) { try test.readAll(from: start) }
            #expect(try test.readAll(from: start + 2).first?.baseOffset == start + 2)
        }
    }

    @Test(arguments: ["index", "timeindex"])
    func `a flipped bit in any byte of an index is detected, and the index is rebuilt`(kind: String)
        throws
    {
        let whole = try written()
        let expected = try #require(whole.system.contents(path(kind)))
        var random = PRNG(seed: 5)
        for byte in expected.indices {
            var test = try written()
            try flip(random.nextInt(8), of: byte, kind, test)
            #expect(try rebuildIndex(test), "byte \(byte)")
            #expect(try damage(test).1 == nil && test.readAll() == whole.readAll())
            try test.crashAndStart()
            #expect(test.system.contents(path(kind)) == expected, "byte \(byte)")
        }
    }

    @Test func `a lowered base offset in the last batch is found after a corrupt batch`() throws {
        let test = try written()
        let batchSize = try #require(test.system.contents(path("log"))).count / 5
        try flip(0, of: 4 * batchSize - 1, "log", test)
        // The base offset changes from 8 to 7.
        for bit in 0..<4 { try flip(bit, of: 4 * batchSize + 7, "log", test) }
        #expect(try scrub(test) == [6..<10])
    }

    @Test func `the damaged ranges cover wrong base offsets in any two batches`() throws {
        let batchSize = try #require(try written().system.contents(path("log"))).count / 5
        for first in 0..<4 {
            for (second, bits) in (first + 1..<5).flatMap({ batch in (0..<9).map { (batch, $0) } })
            {
                let test = try written()
                // Byte 7 is the lowest byte of the base offset.
                try flip(bits / 3, of: first * batchSize + 7, "log", test)
                try flip(bits % 3, of: second * batchSize + 7, "log", test)
                let ranges = try scrub(test)
                let isCovered = [first, second].flatMap { [2 * $0, 2 * $0 + 1] }.allSatisfy {
                    offset in
                    ranges.contains { $0.contains(Offset(Int64(offset))) }
                }
                #expect(isCovered, "batches \(first) and \(second), bits \(bits): \(ranges)")
            }
        }
    }

    @Test func `equally shifted batches after a corrupt batch are damaged`() throws {
        let test = try written()
        let batchSize = try #require(test.system.contents(path("log"))).count / 5
        try flip(0, of: 3 * batchSize - 1, "log", test)
        // The base offsets change from 6 to 5, and from 8 to 7.
        for bit in 0..<2 { try flip(bit, of: 3 * batchSize + 7, "log", test) }
        for bit in 0..<4 { try flip(bit, of: 4 * batchSize + 7, "log", test) }
        #expect(try scrub(test) == [4..<10])
    }

    @Test func `a read fails if its batch and the next batch are equally shifted`() throws {
        let test = try written()
        let batchSize = try #require(test.system.contents(path("log"))).count / 5
        // The base offsets change from 6 to 5, and from 8 to 7.
        for bit in 0..<2 { try flip(bit, of: 3 * batchSize + 7, "log", test) }
        for bit in 0..<4 { try flip(bit, of: 4 * batchSize + 7, "log", test) }
        let error = #expect(throws: LogError.self) {
            try test.log.read(from: 6, upTo: 10, maxBytes: 1 << 20, minOneBatch: true)
        }
        #expect(error?.isCorruption == true)
    }

    /// Without a restart, the byte position of every batch is still cached from its append. After a restart, a read
    /// finds its first batch in the offset index, or continues where the previous read ended.
    @Test(arguments: [-1, 1], [false, true])
    func `sequential reads never return equally shifted batches`(shift: Int, restarts: Bool) throws
    {
        for (first, batchesPerRead) in [(1, 1), (2, 1), (3, 1), (4, 1), (2, 2), (3, 2), (3, 5)] {
            var configuration = LogConfiguration()
            configuration.indexIntervalBytes = 100
            var test = try TestLog(configuration)
            for value in 0..<5 { try test.append([value, value + 1], size: 40) }
            try test.checkpoint()
            if restarts { try test.stopAndStart() }
            var bytes = try #require(test.system.contents(path("log")))
            let batchSize = bytes.count / 5
            for batch in first..<5 { bytes[batch * batchSize + 7] = UInt8(2 * batch + shift) }
            test.system.write(bytes, to: path("log"))
            for segment in test.log.segments { segment.release() }
            for start in stride(from: 0, to: 10, by: 2) {
                guard
                    let slice = try? test.log.read(
                        from: Offset(Int64(start)), upTo: 10, maxBytes: batchesPerRead * batchSize,
                        minOneBatch: true)
                else {
                    #expect(start >= 2 * first - 2)
                    continue
                }
                let outcome = test.log.readCheck(for: slice).verify(try slice.load())
                let isIntact = slice.start.position + slice.count <= first * batchSize
                #expect(
                    (outcome == .valid(slice.count)) == isIntact,
                    "read from \(start), first shifted batch \(first)")
                if isIntact { #expect(slice.start.position == start / 2 * batchSize) }
            }
        }
    }

    /// Each batch has 2 records. If the base offsets are wrong by a multiple of 2, an offset index entry therefore
    /// matches the last offset of a batch other than its own.
    @Test(arguments: [-4, -2, 2, 4])
    func `a seek never returns batches that are shifted across an index entry`(shift: Int) throws {
        for start in stride(from: 0, to: 40, by: 2) {
            var test = try writtenWithSparseIndex()
            var bytes = try #require(test.system.contents(path("log")))
            let batchSize = bytes.count / 20
            for batch in 3..<19 { bytes[batch * batchSize + 7] = UInt8(2 * batch + shift) }
            test.system.write(bytes, to: path("log"))
            let position = try positionOfValidRead(from: start, &test)
            #expect(position == nil || position == start / 2 * batchSize, "read from \(start)")
            if start < 4 { #expect(position != nil) }
            if (6..<38).contains(start) { #expect(position == nil, "read from \(start)") }
        }
    }

    /// When a Kafka 3 follower appends several batches at once, its offset index entry has the position of the first
    /// batch and the last offset of the last batch.
    @Test func `a seek finds its batch if the index entries have the offsets of later batches`()
        throws
    {
        for start in stride(from: 0, to: 40, by: 2) {
            var test = try writtenWithSparseIndex()
            let batchSize = try #require(test.system.contents(path("log"))).count / 20
            var index = try #require(test.system.contents(path("index")))
            try #require(index.count >= 24)
            for entry in stride(from: 0, to: index.count - 8, by: 8) { index[entry + 3] += 2 }
            test.system.write(index, to: path("index"))
            try test.stopAndStart()
            #expect(try positionOfValidRead(from: start, &test) == start / 2 * batchSize)
        }
    }

    /// Returns a reopened log of 20 equal batches with 2 records each, and an index entry for every few batches.
    private func writtenWithSparseIndex() throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 500
        var test = try TestLog(configuration)
        for value in 0..<20 { try test.append([value, value + 1], size: 40) }
        try test.checkpoint()
        try test.stopAndStart()
        return test
    }

    /// Reads one batch, and returns its position, or nil if the read or its check has found corruption.
    private func positionOfValidRead(from start: Int, _ test: inout TestLog) throws -> Int? {
        for segment in test.log.segments { segment.release() }
        do {
            let slice = try test.log.read(
                from: Offset(Int64(start)), upTo: 40, maxBytes: 1, minOneBatch: true)
            let outcome = test.log.readCheck(for: slice).verify(try slice.load())
            return outcome == .valid(slice.count) ? slice.start.position : nil
        } catch {
            guard error.isCorruption else { throw error }
            return nil
        }
    }

    @Test func `a read fails if the first two batches of a segment are equally shifted`() throws {
        var test = try written()
        try test.stopAndStart()
        let path = TestLog.directory + "/00000000000000000010.log"
        var bytes = try #require(test.system.contents(path))
        (bytes[7], bytes[bytes.count / 5 + 7]) = (9, 11)
        test.system.write(bytes, to: path)
        for segment in test.log.segments { segment.release() }
        let error = #expect(throws: LogError.self) {
            try test.log.read(from: 10, upTo: 14, maxBytes: 1 << 20, minOneBatch: true)
        }
        #expect(error?.isCorruption == true)
    }

    @Test func `damage that the scrubber has found does not hold back the recovery point`() throws {
        var test = try written()
        try flip(3, of: 300, "log", test)
        #expect(try scrub(test).count == 1)
        try test.append([10], epoch: 1)
        try test.checkpoint()
        #expect(test.log.recoveryPoint == test.log.logEndOffset)
    }

    @Test func `a later scan that finds the segment intact ends the damage`() throws {
        let test = try written()
        try flip(3, of: 300, "log", test)
        #expect(try scrub(test).count == 1)
        try flip(3, of: 300, "log", test)
        #expect(try scrub(test) == [])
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
            let found = try damage(test).1
            #expect(found?.isInRecords == false, "bit \(bit)")
            #expect(found?.path == path("txnindex"), "bit \(bit)")
            #expect(try rebuildIndex(test), "bit \(bit)")
            #expect((test.system.contents(path("txnindex")) == whole) as Bool, "bit \(bit)")
        }
        let others = [
            Array(whole.dropLast(34)), Array(whole.dropFirst(34)), whole + whole,
            Array(whole.dropLast(1)), [],
        ]
        for bytes in others {
            test.system.write(bytes, to: path("txnindex"))
            for segment in test.log.segments { segment.release() }
            #expect(try damage(test).1?.path == path("txnindex"))
            #expect(try rebuildIndex(test))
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
            if try damage(test, from: 8).1 != nil { #expect(try rebuildIndex(test, from: 8)) }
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

    @Test func `the log accepts appends after damage in its active segment`() throws {
        var test = try written()
        let open = TestLog.directory + "/00000000000000000020.log"
        var bytes = try #require(test.system.contents(open))
        bytes[70] ^= 4
        test.system.write(bytes, to: open)
        for segment in test.log.segments { segment.release() }
        let (scan, found) = try damage(test, from: 20)
        #expect(found?.offset == 20)
        #expect(found?.end == 21)
        test.log.recordDamage(of: scan)
        try test.append([10], epoch: 1)
        #expect(test.log.health.damagedRanges.map(\.offsets) == [20..<21])
        #expect(try test.readAll(from: 21).map(\.baseOffset) == [21])
    }

    @Test func `a scan records no damage in a segment that was truncated since`() throws {
        let test = try written()
        try flip(3, of: 400, "log", test)
        let (scan, _) = try damage(test)
        #expect(test.log.containsSegment(scan))
        try test.log.truncate(to: 4, now: 2000)
        #expect(!test.log.containsSegment(scan))
        test.log.recordDamage(of: scan)
        #expect(test.log.health.isWhole)
    }
}
