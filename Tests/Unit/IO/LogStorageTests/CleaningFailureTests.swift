import LogDirectories
import LogIntegrity
import Model
import Records
import TestSupport
import Testing

@testable import LogStorage

@Suite("Log compaction with corruption, truncation and data loss")
struct CleaningFailureTests {
    @Test func `truncating the log aborts a running compaction and removes its swap files`() throws
    {
        var test = try TestLog()
        try test.append([("a", "1"), ("a", "2")])
        try test.close()
        let logToClean = try #require(try test.logToClean(at: 2000))
        let job = try test.log.beginCleaning(
            logToClean, CleanerConfig(), cleanerResources(), now: 2000)
        var ready: CleanedSegment?
        while ready == nil {
            if case .ready(let group, _) = try job.step() { ready = group }
        }
        #expect(test.system.names(TestLog.directory).contains { $0.hasSuffix(".swap") })
        try test.log.truncate(to: 0, now: 2000)
        #expect(test.system.names(TestLog.directory).allSatisfy { !$0.hasSuffix(".swap") })
        #expect(try test.log.replaceSegments(#require(ready), of: job, now: 2000) == nil)
        guard case .closed = try job.step() else {
            Issue.record("a closed job kept running")
            return
        }
        try test.append([("b", "1")])
        #expect(try test.contents().map(\.key) == ["b"])
    }

    @Test func `compaction fails at a corrupt batch and removes its partial output`() throws {
        var test = try TestLog()
        try test.append([("a", "1"), ("a", "2")])
        try test.close()
        let path = TestLog.directory + "/00000000000000000000.log"
        var bytes = try #require(test.system.contents(path))
        bytes[70] ^= 1
        test.system.write(bytes, to: path)
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        test.log.recoveryPointWritten(test.log.recoveryPoint)
        #expect(throws: LogError.self) { try test.clean() }
        #expect(test.system.names(TestLog.directory).allSatisfy { !$0.hasSuffix(".cleaned") })
    }

    /// The batch CRC does not cover the base offset or the leader epoch, so it cannot detect their corruption.
    @Test func `compaction fails at a batch with a corrupt base offset or leader epoch`() throws {
        var test = try TestLog()
        for value in 0..<4 { try test.append([("a", "\(value)"), ("b", "\(value)")]) }
        try test.close()
        let path = TestLog.directory + "/00000000000000000000.log"
        let whole = try #require(test.system.contents(path))
        let start = try test.headers()[0].sizeInBytes
        // The epoch's sign bit is excluded, because a negative epoch means "no epoch".
        for bit in 0..<64 + 31 {
            let (byte, shift) = (bit < 64 ? 7 - bit / 8 : 15 - (bit - 64) / 8, bit % 8)
            var bytes = whole
            bytes[start + byte] ^= 1 << UInt8(shift)
            test.system.write(bytes, to: path)
            #expect(throws: LogError.self, "bit \(bit)") { try test.clean() }
        }
        test.system.write(whole, to: path)
        try test.clean()
        #expect(try test.contents().map(\.value) == ["3", "3", "x"])
    }

    /// The event loop that closes the job must not block on the sync of a whole segment.
    @Test func `a log truncation safely aborts a compaction that is in the middle of an fsync`()
        throws
    {
        var test = try TestLog()
        try test.append([("a", "1"), ("a", "2")])
        try test.close()
        let logToClean = try #require(try test.logToClean(at: 2000))
        let log = test.log
        let job = try log.beginCleaning(logToClean, CleanerConfig(), cleanerResources(), now: 2000)
        var isCut = false
        test.system.onSync = {
            guard !isCut else { return }
            isCut = true
            #expect(throws: Never.self) { try log.truncate(to: 0, now: 2000) }
        }
        while case .inProgress = try job.step() {}
        #expect(isCut)
        guard case .closed = try job.step() else {
            Issue.record("a closed job kept running")
            return
        }
        #expect(log.isCleaning)
        try log.cleaningFailed(job)
        try job.discard()
        #expect(!log.isCleaning)
        let names = test.system.names(TestLog.directory)
        #expect(names.allSatisfy { !$0.hasSuffix(".cleaned") && !$0.hasSuffix(".swap") })
    }

    @Test func `the cleaner offset is lowered to the log end offset when segments are lost`() throws
    {
        var test = try TestLog()
        try test.append([("a", "1"), ("b", "1")])
        try test.log.roll(now: 0)
        try test.append([("a", "2")])
        test.configuration.segmentBytes = 100
        test.log.configuration = test.configuration
        try test.close()
        try test.clean()
        #expect(test.log.cleanedUpTo == 3)
        for name in test.system.names(TestLog.directory)
        where name.hasPrefix("0") && !name.hasPrefix("00000000000000000000") {
            try test.system.remove("\(TestLog.directory)/\(name)")
        }
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.logEndOffset < 3)
        #expect(test.log.cleanedUpTo == test.log.logEndOffset)
        for name in test.system.names(TestLog.directory) where name.hasPrefix("0") {
            try test.system.remove("\(TestLog.directory)/\(name)")
        }
        test.log = try TestLog.open(test.system, test.configuration, test.saved)
        #expect(test.log.cleanedUpTo == test.log.logEndOffset)
    }

    /// The manifest file records each compacted segment in a header of limited size until the log's next flush. After
    /// many compactions without a flush, that header is full, and the manifest no longer lists the newest segments. The
    /// last listed segment can then be an empty segment in the middle of the log.
    @Test(arguments: [1, 200])
    func `recovery does not restore an empty segment that a compaction has merged`(
        nextValueSize: Int
    ) throws {
        let large = String(repeating: "v", count: 200)
        var wasEmptySegmentListedLast = false
        for leadingSegments in 7...16 {
            var configuration = LogConfiguration()
            configuration.segmentBytes = 300
            var test = try TestLog(configuration)
            // Each batch gets its own segment. The first compaction empties the segment of the first "b" record.
            for key in 0..<leadingSegments { try test.append([("\(key)", large)]) }
            try test.append([("a", "1")])
            let empty = test.log.logEndOffset
            try test.append([("b", large)])
            try test.append([("c", String(repeating: "v", count: nextValueSize))])
            try test.append([("b", large)])
            try test.close()
            try test.close()
            try test.clean()
            try test.close()
            let expected = try test.contents().filter { $0.key != "last" }

            let logToClean = try #require(try test.logToClean(at: 2000))
            let job = try test.log.beginCleaning(
                logToClean, CleanerConfig(), cleanerResources(), now: 2000)
            while test.log.segments.contains(where: { $0.baseOffset == empty }) {
                let progress = try job.step()
                if case .inProgress = progress { continue }
                guard case .ready(let group, _) = progress else {
                    Issue.record("the compaction did not merge the empty segment")
                    return
                }
                if group.replaced.contains(empty),
                    test.log.local.manifest.head.syncedPoint == LogPoint(startOf: empty)
                {
                    wasEmptySegmentListedLast = true
                }
                try test.log.replaceSegments(group, of: job, now: 2000)?.perform(on: test.system)
            }

            try test.crashAndStart(keepEverything: true)
            #expect(!test.log.segments.contains { $0.baseOffset == empty })
            #expect(test.log.loss == nil && test.log.health.intactEnd == nil)
            try test.close()
            #expect(try test.clean() != nil)
            #expect(try test.contents().filter { $0.key != "last" } == expected)
        }
        #expect(wasEmptySegmentListedLast)
    }
}
