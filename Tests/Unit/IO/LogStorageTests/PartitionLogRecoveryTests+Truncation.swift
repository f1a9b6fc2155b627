import LogDirectories
import LogIntegrity
import LogStorage
import Model
import Ports
import TestSupport
import Testing

/// Recovery of logs that were intentionally truncated before the crash.
extension PartitionLogRecoveryTests {
    /// The test injects a crash at each step of a log truncation, before the lowered recovery point is checkpointed.
    @Test(arguments: 0..<24, [true, false])
    func `a crash during a truncation is not reported as data loss`(steps: Int, isPowerLost: Bool)
        throws
    {
        var test = try makeTest()
        try test.checkpoint()
        test.log.recoveryPointWritten(10)
        test.system.stepsUntilCrash = steps
        do throws(LogError) {
            try test.log.truncate(to: 3, now: 0)
        } catch {
            #expect(steps < 23)
        }
        try test.crashAndStart(keepEverything: !isPowerLost)
        #expect(!test.log.health.isIncomplete)
    }

    @Test func `a new log keeps its offsets if a full disk fails its full truncation`() throws {
        let test = try TestLog()
        test.system.failsRenamesWithNoSpace = true
        #expect(throws: LogError.self) { try test.log.truncateFully(andStartAt: 20, now: 0) }
        #expect(test.log.logEndOffset == .zero && test.log.durableOffset == .zero)
        test.system.failsRenamesWithNoSpace = false
        try test.log.truncateFully(andStartAt: 20, now: 0)
        #expect(test.log.logEndOffset == 20)
    }

    @Test func `a full truncation to a lower offset is not reported as data loss`() throws {
        var test = try makeTest()
        try test.log.truncateFully(andStartAt: 20, now: 0)
        try test.checkpoint()
        test.log.recoveryPointWritten(20)
        try test.log.truncateFully(andStartAt: 5, now: 0)
        try test.crashAndStart(keepEverything: false)
        #expect(!test.log.health.isIncomplete)
    }

    @Test
    func `a log truncation becomes durable only after an fsync that started after the truncation`()
        throws
    {
        var test = try makeTest()
        let earlier = try #require(test.log.prepareFlush())
        try test.log.truncate(to: 8, now: 0)
        test.log.flushCompleted(earlier)
        #expect(test.log.isTruncationUnsynced)
        try test.checkpoint()
        #expect(!test.log.isTruncationUnsynced)
        try test.crashAndStart(keepEverything: true)
        #expect(
            test.log.isTruncationUnsynced, "the process may have been killed after a truncation")
    }

    @Test
    func `recovery detects a loss of synced data that occurs after a checkpointed truncation`()
        throws
    {
        var test = try makeTest()
        try test.checkpoint()
        test.log.recoveryPointWritten(10)
        try test.log.truncate(to: 3, now: 0)
        try test.checkpoint()
        test.log.recoveryPointWritten(3)
        test.system.write([], to: path(Self.log))
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.health.isIncomplete)
    }
}
