import Model
import Testing

@testable import LogManager

@Suite("Disk stall detection")
struct StallWatchTests {
    /// Returns whether the disk counts as stalled at each check. Times are in seconds. The stall limit is 5 s and the
    /// maximum gap between checks is 2 s.
    private func stallResults(_ checks: [(busySince: Int64?, now: Int64)]) -> [Bool] {
        var watch = SyncStallDetector(limit: .seconds(5), gapMax: .seconds(2))
        return checks.map { check in
            watch.isOverdue(
                busySince: check.busySince.map { Instant(nanoseconds: $0 * 1_000_000_000) },
                now: Instant(nanoseconds: check.now * 1_000_000_000))
        }
    }

    @Test func `an fsync that runs longer than the stall limit is reported as a disk stall`() {
        let seen = stallResults((Int64(1)...7).map { (1, $0) })
        #expect(seen == [false, false, false, false, false, false, true])
    }

    @Test func `time during which the process was paused does not count as a disk stall`() {
        #expect(stallResults([(1, 2), (1, 60), (nil, 61)]) == [false, false, false])
    }

    @Test func `an fsync that still hangs after a process pause is reported as a disk stall`() {
        let seen = stallResults([(1, 60), (1, 61), (1, 62), (1, 63), (1, 64)])
        #expect(seen == [false, false, false, false, true])
    }

    @Test func `only the first of several equally slow fsyncs is reported as a disk stall`() {
        let seen = stallResults((Int64(0)..<80).map { ($0 / 8 * 8, $0) })
        #expect(seen[..<8].contains(true))
        #expect(!seen[8...].contains(true))
    }

    @Test func `the configured disk stall limit applies again after a minute of fast fsyncs`() {
        let first: [(busySince: Int64?, now: Int64)] = (Int64(0)..<8).map { (0, $0) }
        let second: [(busySince: Int64?, now: Int64)] = (Int64(70)...76).map { (70, $0) }
        #expect(stallResults(first + [(nil, 8)] + second).last == true)
    }

    @Test func `the disk stall timer restarts with each fsync`() {
        #expect(!stallResults((Int64(1)...40).map { ($0 / 5 * 5, $0) }).contains(true))
    }
}
