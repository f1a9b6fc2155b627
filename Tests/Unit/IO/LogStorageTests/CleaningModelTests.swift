import Bytes
import Compression
import LogDirectories
import Model
import Ports
import ProducerState
import Records
import TestSupport
import Testing

@testable import LogStorage

/// Model test of compaction under random operations and crashes. The latest record of each key must survive, no lost
/// record may reappear, and offsets must not change.
@Suite("Log compaction model")
struct CleaningModelTests {
    struct ModelState {
        var test: TestLog
        var random: PRNG
        /// All records that were written and not lost in a crash, in offset order.
        var written: [KeyValue] = []
        var value = 0

        mutating func step() throws {
            switch random.nextInt(20) {
            case 0..<9: try append()
            case 9..<11: try test.log.roll(now: 1000)
            case 11..<13:
                try test.checkpoint()
                test.log.recoveryPointWritten(test.log.recoveryPoint)
            case 13..<17: try clean()
            case 17: try crash(keepEverything: true)
            case 18: try crash(keepEverything: false)
            default:
                try test.stopAndStart()
                test.log.recoveryPointWritten(test.log.recoveryPoint)
            }
            try check()
        }

        private mutating func append() throws {
            let count = 1 + random.nextInt(4)
            let records = (0..<count).map { _ -> (String, String?) in
                value += 1
                return ("k\(random.nextInt(6))", "\(value)")
            }
            for (index, (key, value)) in records.enumerated() {
                written.append(
                    KeyValue(
                        offset: test.log.logEndOffset + Int64(index), key: key, value: value))
            }
            try test.append(records)
        }

        /// Runs a compaction, which may be abandoned midway.
        private mutating func clean() throws {
            var rules = CleanerConfig()
            rules.minCleanableRatio = 0
            guard !test.log.isCleaning, let logToClean = try test.logToClean(rules, at: 2000) else {
                return
            }
            let job = try test.log.beginCleaning(logToClean, rules, cleanerResources(), now: 2000)
            for _ in 0..<random.nextInt(20) {
                switch try job.step() {
                case .inProgress, .closed: continue
                case .ready(let group, _):
                    if random.nextInt(5) == 0 { return }
                    let removal = try test.log.replaceSegments(group, of: job, now: 2000)
                    if random.nextInt(2) == 0 { try removal?.perform(on: test.system) }
                case .done(let outcome):
                    test.log.cleaningEnded(job, outcome)
                    test.saved.cleanedUpTo = test.log.cleanedUpTo
                    return
                }
            }
            if random.nextInt(2) == 0 {
                try test.log.cleaningFailed(job)
                try job.discard()
            }
        }

        private mutating func crash(keepEverything: Bool) throws {
            let durable = keepEverything ? test.log.logEndOffset : test.log.durableOffset
            try test.crashAndStart(keepEverything: keepEverything)
            test.log.recoveryPointWritten(test.saved.recoveryPoint)
            #expect(test.log.logEndOffset >= durable)
            written.removeAll { $0.offset >= test.log.logEndOffset }
        }

        private func check() throws {
            let found = try test.contents()
            var newest: [String: KeyValue] = [:]
            for record in written { newest[record.key] = record }
            for record in newest.values { #expect(found.contains(record)) }
            #expect(found.allSatisfy { written.contains($0) })
            #expect(zip(found, found.dropFirst()).allSatisfy { $0.offset < $1.offset })
        }
    }

    @Test(arguments: 0..<40)
    func `compaction keeps the latest record of each key under random operations and crashes`(
        seed: Int
    ) throws {
        var configuration = LogConfiguration()
        configuration.segmentBytes = 600
        configuration.indexIntervalBytes = 100
        var world = ModelState(
            test: try TestLog(seed: UInt64(seed), configuration),
            random: PRNG(seed: UInt64(seed) + 77))
        world.test.system.entryChangeOrder = .kept
        for _ in 0..<120 { try world.step() }
    }
}

/// Injects a process crash or a power failure at every disk operation of a compaction.
@Suite("Crashes during log compaction")
struct CleaningCrashTests {
    /// Returns the latest value of each key as a `read_committed` consumer sees it.
    private func newest(_ test: TestLog) throws -> [String: String?] {
        let aborted = try test.log.abortedTransactions(
            from: .zero, to: test.log.logEndOffset)
        var found: [String: String?] = [:]
        for record in try test.contents() {
            let isAborted = aborted.contains {
                $0.producerID == 2 && $0.firstOffset <= record.offset
                    && record.offset <= $0.lastOffset && record.key.hasPrefix("aborted")
            }
            if !isAborted { found[record.key] = record.value }
        }
        return found
    }

    /// Builds a log with three segments that compaction merges into one, with transactions from two producers.
    private func written(
        seed: UInt64, _ order: MemoryFileSystem.EntryChangeOrder = .kept
    ) throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.indexIntervalBytes = 100
        var test = try TestLog(seed: seed, configuration)
        test.system.entryChangeOrder = order
        for turn in 0..<3 as Range<Int32> {
            let value = "\(turn)"
            for part in 0..<4 {
                try test.append([("a\(part)", value), ("b\(turn)-\(part)", value)])
            }
            try test.append(
                [("committed", value)], producer: 1, sequence: turn, transactional: true)
            try test.append(
                [("aborted", value)], producer: 2, sequence: turn, transactional: true)
            try test.end(1, isCommit: true)
            try test.end(2, isCommit: false)
            try test.log.roll(now: 1000)
        }
        try test.close()
        return test
    }

    /// Runs a compaction that crashes after `steps` disk operations. Returns true if it finished before the crash.
    private func isCleaned(_ test: inout TestLog, crashingAfter steps: Int) throws -> Bool {
        test.system.stepsUntilCrash = steps
        do {
            try test.clean()
            return test.system.stepsUntilCrash > 0
        } catch {
            guard Self.isInjectedCrash(error) else { throw error }
            return false
        }
    }

    private static func isInjectedCrash(_ error: any Error) -> Bool {
        if case LogError.file = error { return true }
        return error is FileError
    }

    @Test(arguments: 0..<6)
    func `a crash during compaction leaves either the old segments or the compacted one`(seed: Int)
        throws
    {
        var whole = try written(seed: 1)
        let expected = try newest(whole)
        let before = try whole.log.abortedTransactions(from: .zero, to: 1000)
        try whole.clean()
        #expect(try newest(whole) == expected)
        #expect(before.count == 3)
        var steps = 0
        var isDone = false
        while !isDone {
            var test = try written(seed: UInt64(seed * 1000 + steps))
            isDone = try isCleaned(&test, crashingAfter: steps)
            for _ in 0..<2 {
                try test.crashAndStart(keepEverything: seed == 0)
                #expect(try newest(test) == expected, "after \(steps) steps")
                let aborted = try test.log.abortedTransactions(from: .zero, to: 1000)
                // A rebuilt index omits the transactions that have no records left. `newest` checks the other entries.
                #expect(aborted.allSatisfy(before.contains), "after \(steps) steps")
                #expect(test.log.logEndOffset == whole.log.logEndOffset)
            }
            let names = test.system.names(TestLog.directory)
            #expect(names.allSatisfy { !$0.hasSuffix(".cleaned") && !$0.hasSuffix(".swap") })
            steps += 1
        }
        #expect(steps > 20)
    }

    @Test(arguments: 0..<3)
    func `a second crash while recovering an interrupted compaction loses no records`(seed: Int)
        throws
    {
        let expected = try newest(written(seed: 1))
        for steps in stride(from: seed % 3, to: 60, by: 3) {
            for again in 0..<12 {
                let number = UInt64(seed * 10_000 + steps * 100 + again)
                var test = try written(seed: number)
                _ = try isCleaned(&test, crashingAfter: steps)
                test.system.crash(keepEverything: number % 2 == 0)
                test.system.stepsUntilCrash = again
                do {
                    _ = try TestLog.open(test.system, test.configuration, test.saved)
                } catch {
                    guard Self.isInjectedCrash(error) else { throw error }
                }
                try test.crashAndStart()
                #expect(try newest(test) == expected, "after \(steps) and \(again) steps")
            }
        }
    }

    /// Until compaction swaps in the new segment, crash safety must not depend on the order in which directory changes
    /// reach the disk.
    @Test(arguments: 0..<10)
    func
        `a crash before the segment swap loses no records, whichever unsynced renames are lost`(
            seed: Int
        ) throws
    {
        let expected = try newest(written(seed: 1))
        for steps in 0..<40 {
            var test = try written(seed: UInt64(seed * 100 + steps), .any)
            let logToClean = try #require(try test.logToClean(at: 2000))
            let job = try test.log.beginCleaning(
                logToClean, CleanerConfig(), cleanerResources(), now: 2000)
            test.system.stepsUntilCrash = steps
            do {
                while true {
                    if case .ready = try job.step() { break }
                }
                try test.log.cleaningFailed(job)
            } catch {
                guard Self.isInjectedCrash(error) else { throw error }
            }
            try test.crashAndStart()
            #expect(try newest(test) == expected, "after \(steps) steps")
        }
    }

    @Test(arguments: 0..<6)
    func `a compacted segment awaiting its swap does not reappear after a truncation and a crash`(
        seed: Int
    )
        throws
    {
        for steps in 0..<24 {
            var test = try written(seed: UInt64(seed * 100 + steps), .any)
            let logToClean = try #require(try test.logToClean(at: 2000))
            let job = try test.log.beginCleaning(
                logToClean, CleanerConfig(), cleanerResources(), now: 2000)
            while true {
                if case .ready = try job.step() { break }
            }
            test.system.stepsUntilCrash = steps
            let cut = Offset(5)
            do {
                try test.log.truncate(to: cut, now: 2000)
                test.saved.recoveryPoint = test.log.recoveryPoint
                try test.append([("new", "1")])
                try test.checkpoint()
            } catch {
                guard Self.isInjectedCrash(error) else { throw error }
            }
            let isCut = test.log.logEndOffset < 8 && test.system.stepsUntilCrash > 0
            try test.crashAndStart(keepEverything: steps % 2 == 0)
            let offsets = try test.contents().map(\.offset)
            #expect(zip(offsets, offsets.dropFirst()).allSatisfy { $0 < $1 })
            if isCut { #expect(try test.contents().map(\.key).suffix(1) == ["new"]) }
        }
    }
}
