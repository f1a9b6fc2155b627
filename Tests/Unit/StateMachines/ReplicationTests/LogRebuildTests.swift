import Model
import TestSupport
import Testing

@testable import Replication

@Suite("Rebuilding a log that missed a compaction")
struct LogRebuildTests {
    /// Returns the rebuild of a follower whose leader has returned the high watermark 100.
    private func lagging() -> LogRebuild {
        var rebuild = LogRebuild()
        rebuild.leaderResponded(highWatermark: 100)
        return rebuild
    }

    private func admits(
        _ rebuild: LogRebuild, from logEnd: Offset, damageEnd: Offset = 0, isInSync: Bool = false
    ) -> Bool {
        rebuild.admitsFetch(
            from: logEnd, damageEnd: damageEnd, highWatermark: 0, isNeededInISR: isInSync)
    }

    @Test(
        arguments: [nil, .noSpace, .busy, .failure("refused")] as [LogRebuild.Obstacle?],
        [false, true])
    func `a follower does not acknowledge damaged records that may be uncommitted`(
        obstacle: LogRebuild.Obstacle?, isInSync: Bool
    ) {
        var rebuild = lagging()
        rebuild.setObstacle(obstacle)
        #expect(!admits(rebuild, from: 110, damageEnd: 101, isInSync: isInSync))
        rebuild.leaderResponded(highWatermark: 101)
        let isAdmitted = admits(rebuild, from: 110, damageEnd: 101, isInSync: isInSync)
        #expect(isAdmitted == (isInSync || obstacle != nil))
    }

    @Test func `records that all replicas have lost do not block later commits`() {
        var rebuild = lagging()
        rebuild.setObstacle(.noIntactCopy)
        #expect(admits(rebuild, from: 110, damageEnd: 101))
    }

    @Test func `a follower that lacks records fetches only below the high watermark`() {
        var rebuild = lagging()
        #expect([99, 100].map { admits(rebuild, from: $0) } == [true, false])
        rebuild.leaderResponded(highWatermark: 120)
        #expect([100, 120].map { admits(rebuild, from: $0) } == [true, false])
        #expect(!admits(LogRebuild(), from: 0))
    }

    @Test func `a follower that lacks records joins the ISR if an obstacle prevents the rebuild`() {
        var rebuild = lagging()
        rebuild.setObstacle(.noSpace)
        #expect(admits(rebuild, from: 100))
    }

    @Test func `an attempt starts only after the log has caught up`() {
        #expect(!lagging().isAttemptDue(logEnd: 99, now: at(0)))
        #expect(lagging().isAttemptDue(logEnd: 100, now: at(0)))
    }

    @Test func `failed attempts are retried with a backoff, and a cancelled attempt at once`() {
        var rebuild = lagging()
        rebuild.attemptStarted(now: at(0))
        rebuild.replacement = nil
        #expect(rebuild.isAttemptDue(logEnd: 100, now: at(0)))
        for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 1_800, 1_800] as [Int64] {
            rebuild.attemptStarted(now: at(0))
            rebuild.attemptFailed(.failure("refused"), now: at(0))
            #expect(!rebuild.isAttemptDue(logEnd: 100, now: at(seconds - 1)))
            #expect(rebuild.isAttemptDue(logEnd: 100, now: at(seconds)))
        }
        #expect(admits(rebuild, from: 100))
    }
}

@Suite("Building a replacement beside a log")
struct LogReplacementTests {
    private typealias Step = LogReplacement.Step

    /// Returns a replacement for a log that ends at 110 and matches a leader whose high watermark is 100.
    private func reading(isCompactedAboveHighWatermark: Bool = false) -> LogReplacement {
        var replacement = LogReplacement(now: at(0))
        #expect(step(&replacement, copied: 0) == .compareWithLeader)
        replacement.matchedLeader(
            highWatermark: 100, logEnd: 110,
            isCompactedAboveHighWatermark: isCompactedAboveHighWatermark)
        return replacement
    }

    private func step(
        _ replacement: inout LogReplacement, copied: Offset, logEnd: Offset = 110,
        second: Int64 = 0
    ) -> Step {
        replacement.nextStep(replacementEnd: copied, logEnd: logEnd, now: at(second))
    }

    @Test func `a replacement reads the leader section, releases the leader and then finishes`() {
        var replacement = reading()
        #expect(step(&replacement, copied: 0) == .read(from: 0))
        replacement.copied(upTo: 40, highWatermark: 100, now: at(0))
        #expect(step(&replacement, copied: 40) == .read(from: 40))
        // The leader section ends in an offset gap, so the replacement ends below that section's end.
        replacement.copied(upTo: 100, highWatermark: 100, now: at(0))
        #expect(step(&replacement, copied: 90) == .releaseLeader)
        #expect(step(&replacement, copied: 90) == .finish)
    }

    @Test func `the leader section covers the records that the follower has compacted itself`() {
        #expect(reading().leaderSectionEnd == 100)
        #expect(reading(isCompactedAboveHighWatermark: true).leaderSectionEnd == 110)
    }

    @Test func `a replacement waits for the records that may have overwritten the removed records`()
    {
        var replacement = reading()
        replacement.copied(upTo: 100, highWatermark: 150, now: at(0))
        #expect(step(&replacement, copied: 100, logEnd: 149) == .waitForLog)
        #expect(step(&replacement, copied: 100, logEnd: 150) == .releaseLeader)
    }

    @Test func `a later gap extends the leader section until the leader is released`() {
        var replacement = reading()
        replacement.copied(upTo: 100, highWatermark: 100, now: at(0))
        var results = [replacement.extendLeaderSection(to: 130)]
        #expect(step(&replacement, copied: 100, logEnd: 130) == .read(from: 100))
        replacement.copied(upTo: 130, highWatermark: 130, now: at(0))
        #expect(step(&replacement, copied: 130, logEnd: 130) == .releaseLeader)
        results += [130, 131].map { replacement.extendLeaderSection(to: $0) }
        #expect(results == [true, true, false])
    }

    @Test func `a failed read leads to another comparison with the leader`() {
        var replacement = reading()
        replacement.readFailed()
        #expect(step(&replacement, copied: 0) == .compareWithLeader)
    }

    @Test func `a replacement is abandoned after a pause, even if its last response arrives`() {
        var replacement = reading()
        replacement.copied(upTo: 40, highWatermark: 100, now: at(300))
        #expect(step(&replacement, copied: 40, second: 600) == .read(from: 40))
        replacement.copied(upTo: 100, highWatermark: 100, now: at(601))
        #expect(step(&replacement, copied: 100, second: 601) == .abandon)
    }
}
