import Bytes
import LogDirectories
import LogStorage
import Model
import TestSupport
import Testing

@Suite("Recovery of an unreplicated log")
struct MidLogCorruptionTests {
    private let log = TestLog.directory + "/00000000000000000000.log"

    /// Builds a log of ten batches. With `isRolled`, the last five are in a second segment.
    private func makeTest(isRolled: Bool = false, isSynced: Bool = false) throws -> TestLog {
        var configuration = LogConfiguration()
        configuration.isOnlyCopy = true
        var test = try TestLog(configuration)
        for value in 0..<10 {
            if value == 5, isRolled { try test.log.roll(now: 0) }
            try test.append([value], size: 200, time: Int64(value) * 1000)
        }
        if isSynced { try test.log.flush() }
        return test
    }

    private func midLogCorruption(in test: TestLog) -> MidLogCorruption? {
        do throws(LogError) {
            _ = try PartitionLog.open(
                TestLog.partition, topicID: TestLog.topicID, in: TestLog.directory,
                configuration: test.configuration, on: test.system, now: 0)
            return nil
        } catch .midLogCorruption(let midLogCorruption) {
            return midLogCorruption
        } catch {
            Issue.record(error)
            return nil
        }
    }

    /// The test corrupts each byte of a batch in turn, including fields that the CRC does not cover.
    @Test(arguments: [false, true])
    func `an unreplicated log fails to open if it is corrupt in the middle`(isRolled: Bool)
        throws
    {
        let test = try makeTest(isRolled: isRolled)
        let whole = test.system.contents(log)!
        let size = whole.count / (isRolled ? 5 : 10)
        for place in 0..<size {
            var bytes = whole
            bytes[size * 2 + place] ^= 1
            test.system.write(bytes, to: log)
            let found = try #require(midLogCorruption(in: test), "byte \(place)")
            #expect(found.path == log)
            #expect(found.position == size * 2, "byte \(place)")
            #expect(test.system.contents(log) == bytes, "the file must not be truncated")
        }
    }

    @Test func `an unreplicated log fails to open if a sealed segment is too short`() throws {
        let test = try makeTest(isRolled: true, isSynced: true)
        let bytes = test.system.contents(log)!
        test.system.write(Array(bytes[..<(bytes.count / 5 * 4)]), to: log)
        #expect(midLogCorruption(in: test)?.position == bytes.count / 5 * 4)
    }

    @Test(arguments: [true, false], [true, false])
    func
        `zeroed sectors count as a torn write only if the manifest shows that they were not synced`(
            isSynced: Bool, hasManifest: Bool
        ) throws
    {
        var test = try makeTest(isSynced: isSynced)
        if !hasManifest { try test.removeManifest() }
        var bytes = test.system.contents(log)!
        let size = bytes.count / 10
        for place in (size * 3)..<(size * 6) { bytes[place] = 0 }
        test.system.write(bytes, to: log)
        guard hasManifest, !isSynced else {
            #expect(midLogCorruption(in: test)?.position == size * 3)
            return
        }
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 3)
        #expect(test.log.recoveryReport.truncatedBytes == size * 7)
    }

    @Test(arguments: [true, false])
    func `an unreplicated log drops a corrupt last batch only if that batch was not synced`(
        isSynced: Bool
    ) throws {
        var test = try makeTest(isSynced: isSynced)
        var bytes = test.system.contents(log)!
        bytes[bytes.count - 1] ^= 1
        test.system.write(bytes, to: log)
        if isSynced { return #expect(midLogCorruption(in: test)?.position == bytes.count / 10 * 9) }
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.logEndOffset == 9)
    }

    /// A power failure can lose any subset of the unsynced sectors.
    @Test func `an unreplicated log opens after losing any subset of its unsynced sectors`()
        throws
    {
        for seed in 1...200 as ClosedRange<UInt64> {
            var test = try makeTest()
            var bytes = test.system.contents(log)!
            let synced = bytes.count / 2
            var random = PRNG(seed: seed)
            for place in synced..<bytes.count where place % 512 == 0 || place == synced {
                guard random.nextInt(2) == 0 else { continue }
                let end = min(bytes.count, (place / 512 + 1) * 512)
                for lost in place..<end { bytes[lost] = 0 }
            }
            test.system.write(bytes, to: log)
            try test.crashAndStart(keepEverything: true)
            #expect(test.log.logEndOffset >= 5)
        }
    }
}
