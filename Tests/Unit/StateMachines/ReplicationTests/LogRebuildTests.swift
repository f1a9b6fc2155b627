import Model
import TestSupport
import Testing

@testable import Replication

@Suite("Rebuilding a log that missed a compaction")
struct LogRebuildTests {
    /// Returns the rebuild of a follower that has fetched from offset 10 while the high watermark was 100.
    private func lagging() -> LogRebuild {
        var rebuild = LogRebuild(isOutsideISR: false)
        rebuild.leaderResponded(highWatermark: 100, logEnd: 10, now: at(0))
        return rebuild
    }

    /// Returns whether the follower may fetch, for each pair of a log end offset and a time in seconds.
    private func admissions(_ rebuild: inout LogRebuild, _ fetches: [(Offset, Int64)]) -> [Bool] {
        fetches.map { rebuild.admitFetch(from: $0, isNeededInISR: false, now: at($1)) }
    }

    @Test func `a gap before a batch and a gap inside a batch are both found`() {
        func end(_ batches: [(Range<Offset>, Int)]) -> Offset? {
            LogRebuild.endOfLastGap(in: batches, after: 10, below: Offset(.max))
        }
        #expect(end([(10..<12, 2), (12..<15, 3)]) == nil)
        #expect(end([(11..<12, 1), (12..<15, 3)]) == 12)
        #expect(end([(11..<12, 1), (12..<15, 2), (15..<16, 1)]) == 15)
    }

    @Test func `a gap at or above the limit does not require a rebuild`() {
        #expect(LogRebuild.endOfLastGap(in: [(12..<14, 1)], after: 10, below: 10) == nil)
        #expect(LogRebuild.endOfLastGap(in: [(12..<14, 1)], after: 10, below: 11) == 14)
    }

    /// Returns the number of milliseconds for which a follower delays its fetch at the leader's high watermark.
    ///
    /// - Parameter highWatermark: Returns the high watermark of the leader's response at the given number of
    ///   milliseconds, or nil if no response arrives at that time.
    private func delayMs(highWatermark: (Int64) -> Offset?) -> Int64? {
        var (rebuild, logEnd) = (lagging(), Offset(100))
        return stride(from: Int64(0), to: 60_000, by: 100).first { milliseconds in
            let now = at(60) + .milliseconds(milliseconds)
            if let committed = highWatermark(milliseconds) {
                rebuild.leaderResponded(highWatermark: committed, logEnd: logEnd, now: now)
                logEnd = committed
            }
            return rebuild.admitFetch(from: logEnd, isNeededInISR: false, now: now)
        }
    }

    @Test func `a follower keeps fetching committed records while it stays out of the ISR`() {
        var rebuild = lagging()
        #expect(admissions(&rebuild, [(50, 0), (100, 1)]) == [true, false])
        rebuild.leaderResponded(highWatermark: 120, logEnd: 100, now: at(1))
        #expect(admissions(&rebuild, [(100, 1), (120, 1)]) == [true, false])
    }

    @Test func `a follower of an idle leader stays out of the ISR for at most ten seconds`() {
        #expect(delayMs { _ in 100 } == 10_000)
    }

    @Test func `the delay ends one second after the leader has committed a new record`() {
        #expect(delayMs { $0 <= 3_000 ? 100 : 120 } == 4_000)
    }

    @Test func `the delay ends one second after the leader's last response`() {
        #expect(delayMs { _ in nil } == 1_000)
        #expect(delayMs { $0 <= 3_000 ? 100 : nil } == 4_000)
    }

    @Test func `a follower delays its fetches only once in a leader epoch`() {
        var rebuild = lagging()
        #expect(admissions(&rebuild, [(100, 0), (100, 1)]) == [false, true])
        rebuild.leaderResponded(highWatermark: 100, logEnd: 100, now: at(2))
        rebuild.leaderResponded(highWatermark: 200, logEnd: 100, now: at(2))
        #expect(admissions(&rebuild, [(200, 2)]) == [true])
    }

    @Test func `a follower joins the ISR at once if the ISR needs that follower`() {
        var rebuild = lagging()
        let isAdmitted = rebuild.admitFetch(from: 100, isNeededInISR: true, now: at(0))
        #expect(isAdmitted)
        #expect(admissions(&rebuild, [(100, 1)]) == [true])
    }

    @Test func `a follower that may be in the ISR never delays a fetch`() {
        var rebuild = LogRebuild(isOutsideISR: false)
        #expect(admissions(&rebuild, [(100, 0)]) == [true])
        rebuild.leaderResponded(highWatermark: 100, logEnd: 100, now: at(0))
        #expect(admissions(&rebuild, [(110, 1)]) == [true])
    }

    @Test func `a follower outside the ISR of a new leader epoch delays its first fetch`() {
        var rebuild = LogRebuild(isOutsideISR: true)
        #expect(admissions(&rebuild, [(100, 0)]) == [false])
        #expect(rebuild.isAttemptDue(logEnd: 100, now: at(0)))
    }

    @Test func `an obstacle ends the delay, and the next attempt does not delay an ISR member`() {
        var rebuild = lagging()
        rebuild.setObstacle(.noSpace)
        #expect(admissions(&rebuild, [(100, 0)]) == [true])
        rebuild.attemptStarted(now: at(1))
        #expect(rebuild.obstacle == nil)
        #expect(admissions(&rebuild, [(100, 1)]) == [true])
    }

    @Test func `a follower that lacks records stays out of the ISR until an obstacle arises`() {
        var rebuild = lagging()
        func admits(_ logEnd: Offset) -> Bool {
            rebuild.admitFetch(
                from: logEnd, isNeededInISR: true, lacksRecords: true, now: at(3_600))
        }
        #expect([admits(99), admits(100)] == [true, false])
        rebuild.setObstacle(.noSpace)
        #expect(admits(100))
    }

    @Test func `an attempt starts only after the log has caught up`() {
        #expect(!lagging().isAttemptDue(logEnd: 99, now: at(0)))
        #expect(lagging().isAttemptDue(logEnd: 100, now: at(0)))
    }

    @Test func `failed attempts are retried with a backoff, and a cancelled attempt at once`() {
        var rebuild = lagging()
        rebuild.attemptStarted(now: at(0))
        rebuild.attemptEnded(failure: nil, now: at(0))
        #expect(rebuild.isAttemptDue(logEnd: 100, now: at(0)))
        for seconds in [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024, 1_800, 1_800] as [Int64] {
            rebuild.attemptStarted(now: at(0))
            rebuild.attemptEnded(failure: .failure("refused"), now: at(0))
            #expect(!rebuild.isAttemptDue(logEnd: 100, now: at(seconds - 1)))
            #expect(rebuild.isAttemptDue(logEnd: 100, now: at(seconds)))
        }
        #expect(admissions(&rebuild, [(100, 0)]) == [true])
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
