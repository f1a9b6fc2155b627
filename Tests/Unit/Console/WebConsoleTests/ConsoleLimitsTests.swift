import Model
import Telemetry
import Testing

@testable import WebConsole

@Suite("Web console: limits and algorithms")
struct ConsoleLimitsTests {
    @Test func `one user may use at most half of the console's limit on concurrent requests`() {
        var limiter = RequestLimiter()
        let users: [Identifier?] = ["ann", "bob", nil]
        let admitted = users.map { user in (0..<9).count { _ in limiter.begin(.scan, by: user) } }
        limiter.end(.scan, by: "ann")
        let afterEnd = users.reversed().dropFirst().map { limiter.begin(.scan, by: $0) }
        #expect(admitted == [4, 4, 0] && afterEnd == [false, true])
    }

    @Test func `the throughput and lag history covers one hour with a bounded number of points`() {
        var history = UsageHistory()
        for second in stride(from: Int64(0), through: 7_200, by: 4) {
            history.append(
                UsageHistory.Point(
                    time: Timestamp(second * 1000), cluster: Throughput(), topics: [:], groups: [:])
            )
        }
        let times = history.points.map(\.time.rawValue)
        #expect(times.count <= UsageHistory.pointsMax && times.last == 7_200_000)
        #expect((3_600_000...4_200_000).contains(times[0]))
    }

    @Test func `a full cluster change log drops old changes without renumbering the rest`() {
        var log = ClusterChangeLog()
        for number in 0..<20_000 {
            var change = ClusterChange(time: Timestamp(Int64(number)))
            change.createdTopics = ["t"]
            log.append(change)
        }
        #expect(
            log.discardedCount > 0 && log.changes[0].time == Timestamp(Int64(log.discardedCount)))
        #expect(log.discardedCount + log.changes.count == 20_000)
    }

    @Test func `a byte pattern search gives the same result as the standard library`() {
        var random = PRNG(seed: 36)
        func text(_ count: Int) -> String {
            (0..<count).map { _ in random.next() % 2 == 0 ? "a" : "b" }.joined()
        }
        let failures = (0..<2_000).map { (text(1 + $0 % 6), text($0 % 17)) }.filter {
            pattern, data in
            BytePattern(pattern).occurs(in: Array(data.utf8)) != data.contains(pattern)
        }
        #expect(failures.isEmpty)
    }

    @Test func `both the old and the new text can be rebuilt from a line diff of any size`() {
        var random = PRNG(seed: 37)
        func text(_ count: Int) -> String {
            (0..<count).map { _ in "\(random.next() % 3)" }.joined(separator: "\n")
        }
        let pairs = (0..<300).map { (text($0 % 7), text($0 % 11)) } + [(text(2_000), text(2_000))]
        let failures = pairs.filter { old, new in
            let lines = LineDiff.lines(from: old, to: new)
            func joined(without operation: String) -> String {
                lines.filter { $0.operation != operation }.map(\.text).joined(separator: "\n")
            }
            return joined(without: "+") != old || joined(without: "-") != new
        }
        #expect(failures.isEmpty)
    }
}
