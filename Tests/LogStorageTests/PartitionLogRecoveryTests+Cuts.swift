import LogStorage
import Model
import Ports
import TestSupport
import Testing

/// Logs that were cut on purpose before the process ended.
extension PartitionLogRecoveryTests {
    /// The process ends at each step, before the checkpoint file has the lower recovery point.
    @Test(arguments: 0..<24, [true, false])
    func `does not take its own cut for a loss`(steps: Int, isPowerLost: Bool) throws {
        var test = try makeTest()
        try test.checkpoint()
        test.log.recoveryPointWritten(10)
        test.system.stepsUntilDeath = steps
        do throws(LogError) {
            try test.log.truncate(to: 3, now: 0)
            try test.log.unmarkCut()
        } catch {
            #expect(steps < 23)
        }
        try test.crashAndStart(keepEverything: !isPowerLost)
        #expect(!test.log.opening.hasLostSynced)
    }

    @Test func `does not take it for a loss that an empty log began anew further down`() throws {
        var test = try makeTest()
        try test.log.truncateFully(andStartAt: 20, now: 0)
        try test.checkpoint()
        test.log.recoveryPointWritten(20)
        try test.log.truncateFully(andStartAt: 5, now: 0)
        try test.crashAndStart(keepEverything: false)
        #expect(!test.log.opening.hasLostSynced)
    }

    @Test func `knows that a cut is not on the disk before a sync that began after it`() throws {
        var test = try makeTest()
        let earlier = try #require(test.log.prepareFlush())
        try test.log.truncate(to: 8, now: 0)
        test.log.flushCompleted(earlier)
        #expect(test.log.isCutUnsynced)
        try test.checkpoint()
        #expect(!test.log.isCutUnsynced)
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.isCutUnsynced, "the process may have been killed right after another")
    }

    @Test func `knows a loss for one again once a cut is in the checkpoint file`() throws {
        var test = try makeTest()
        try test.checkpoint()
        test.log.recoveryPointWritten(10)
        try test.log.truncate(to: 3, now: 0)
        try test.checkpoint()
        test.log.recoveryPointWritten(3)
        try test.log.unmarkCut()
        test.system.write([], to: path(Self.log))
        try test.crashAndStart(keepEverything: true)
        #expect(test.log.opening.hasLostSynced)
    }
}
