import Model
import Testing

@testable import Broker

@Suite("The watch over a disk that is syncing")
struct StallWatchTests {
    /// Whether the disk was overdue at each look, in seconds. The limit is 5 s, the largest gap 2 s.
    private func verdicts(_ looks: [(busySince: Int64?, now: Int64)]) -> [Bool] {
        var watch = StallWatch(limit: .seconds(5), gapMax: .seconds(2))
        return looks.map { look in
            watch.isOverdue(
                busySince: look.busySince.map { Instant(nanoseconds: $0 * 1_000_000_000) },
                now: Instant(nanoseconds: look.now * 1_000_000_000))
        }
    }

    @Test func `finds a sync overdue that it has watched for longer than the limit`() {
        let seen = verdicts((Int64(1)...7).map { (1, $0) })
        #expect(seen == [false, false, false, false, false, false, true])
    }

    @Test func `does not blame the disk for the time in which the process was stopped`() {
        #expect(verdicts([(1, 2), (1, 60), (nil, 61)]) == [false, false, false])
    }

    @Test func `blames a disk that goes on not answering after the process was stopped`() {
        let seen = verdicts([(1, 60), (1, 61), (1, 62), (1, 63), (1, 64)])
        #expect(seen == [false, false, false, false, true])
    }

    @Test func `reports only the first of several equally slow syncs as a stall`() {
        let seen = verdicts((Int64(0)..<80).map { ($0 / 8 * 8, $0) })
        #expect(seen[..<8].contains(true))
        #expect(!seen[8...].contains(true))
    }

    @Test func `returns to the configured stall limit after a minute of fast syncs`() {
        let first: [(busySince: Int64?, now: Int64)] = (Int64(0)..<8).map { (0, $0) }
        let second: [(busySince: Int64?, now: Int64)] = (Int64(70)...76).map { (70, $0) }
        #expect(verdicts(first + [(nil, 8)] + second).last == true)
    }

    @Test func `begins anew with each sync`() {
        #expect(!verdicts((Int64(1)...40).map { ($0 / 5 * 5, $0) }).contains(true))
    }
}
