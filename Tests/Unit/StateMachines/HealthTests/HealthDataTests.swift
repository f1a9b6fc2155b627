import Model
import Testing

@testable import Health

private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

@Suite("The estimate of when a disk runs out")
struct CapacityHistoryTests {
    /// Returns the estimate after one measurement per minute.
    private func timeLeft(minutes: Int, free: (Int64) -> Int64) -> Duration? {
        var history = CapacityHistory()
        for minute in 0..<minutes {
            history.record(total: 10_000, free: free(Int64(minute)), at: time(minute * 60))
        }
        return history.capacity(at: time(minutes * 60))?.timeLeft
    }

    @Test func `steady growth is extrapolated, also after the history has reached its limit`() {
        for minutes in [CapacityHistory.samplesMin, CapacityHistory.samplesMax * 2] {
            let left = timeLeft(minutes: minutes) { 6_000 - 10 * $0 }
            #expect(left == .minutes(Int64(600 - minutes + 1)))
        }
    }

    @Test func `a short history and a cycle of growth and retention give no estimate`() {
        #expect(timeLeft(minutes: CapacityHistory.samplesMin - 1) { 6_000 - 10 * $0 } == nil)
        for minutes in 30...45 {
            #expect(timeLeft(minutes: minutes) { 6_000 - $0 % 15 * 300 } == nil)
        }
    }

    @Test func `an old measurement is not reported as health data`() {
        var history = CapacityHistory()
        history.record(total: 10, free: 5, at: time(0))
        #expect(history.capacity(at: time(120))?.free == 5)
        #expect(history.capacity(at: time(121)) == nil)
    }
}

@Suite("The record of failing writes and reads")
struct RequestFailureTrackerTests {
    private let partition = TopicPartition("t", 0)

    @Test
    func `failures count as one streak until they pause, and the report ends soon after them`() {
        var tracker = RequestFailureTracker()
        // Each row has the time of a failure, and the duration of the streak afterwards.
        for (second, duration) in [(0, 0), (8, 8), (16, 16), (27, 0), (28, 1)] {
            tracker.recordFailure(of: .read, in: partition, cause: "x", at: time(second))
            #expect(
                tracker.failingRequests(at: time(second)).map(\.duration) == [.seconds(duration)])
        }
        #expect(tracker.failingRequests(at: time(32)).isEmpty)
    }

    @Test
    func `uncommitted records count as failing writes only while the high watermark stands still`()
    {
        var tracker = RequestFailureTracker()
        let offsets: [Int64] = [1, 2, 2, 2, 2, 3]
        let durations = offsets.enumerated().map { second, offset in
            tracker.recordUncommitted([(partition, Offset(offset))], ofLoop: 0, at: time(second))
            return tracker.failingRequests(at: time(second)).first?.duration.components.seconds
        }
        #expect(durations == [nil, nil, 0, 1, 2, nil])
    }

    @Test func `a long throttle is reported until it ends or a quota changes`() {
        var tracker = RequestFailureTracker()
        tracker.recordThrottle(of: .seconds(29), cause: "short", at: time(0))
        #expect(tracker.failingServices(at: time(0)).isEmpty)
        tracker.recordThrottle(of: .seconds(100), cause: "long", at: time(0))
        tracker.recordThrottle(of: .seconds(30), cause: "earlier end", at: time(1))
        let causes = [99, 100].map { tracker.failingServices(at: time($0)).map(\.cause) }
        #expect(causes == [["long"], []])
        tracker.quotasChanged()
        #expect(tracker.failingServices(at: time(2)).isEmpty)
    }

    @Test func `the coordinator errors of two failovers are separate streaks`() {
        var tracker = RequestFailureTracker()
        for second in [0, 1, 12, 13] {
            tracker.recordCoordinatorFailure(cause: "x", at: time(second))
        }
        let durations = [13, 17].map { second in
            tracker.failingServices(at: time(second)).map(\.duration.components.seconds)
        }
        #expect(durations == [[1], []])
    }

    @Test func `the number of streaks is limited, and new streaks replace ended streaks`() {
        var tracker = RequestFailureTracker()
        for number in 0...RequestFailureTracker.streaksMax {
            tracker.recordFailure(
                of: .write, in: TopicPartition("t", Int32(number)), cause: "x", at: time(0))
        }
        #expect(tracker.failingRequests(at: time(0)).count == RequestFailureTracker.streaksMax)
        tracker.recordUncommitted([], ofLoop: 0, at: time(11))
        tracker.recordFailure(of: .write, in: TopicPartition("u", 0), cause: "x", at: time(11))
        #expect(tracker.failingRequests(at: time(11)).count == 1)
    }
}

@Suite("The detection of hanging transactions")
struct HangingTransactionDetectorTests {
    @Test func `a transaction hangs only if the same transaction stays open beyond its lifetime`() {
        var detector = HangingTransactionDetector()
        // Each row has a time, the start of the oldest open transaction, and whether that transaction hangs.
        let rows: [(second: Int, start: Int64?, hangs: Bool)] = [
            (0, 1, false), (60, 5, false), (130, 5, false), (131, 5, true), (132, nil, false),
            (133, 5, false),
        ]
        for (second, start, hangs) in rows {
            let open = start.map { [(partition: TopicPartition("t", 0), offset: Offset($0))] }
            detector.record(open ?? [], ofLoop: 0, at: time(second))
            let found = detector.hangingTransactions(lifetimeMax: .seconds(60), at: time(second))
            #expect(found.isEmpty != hangs, "at second \(second)")
        }
    }
}
