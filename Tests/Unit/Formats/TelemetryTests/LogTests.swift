import Model
import Synchronization
import Testing

@testable import Telemetry

/// A log sink that records lines, with a clock that the test controls.
private final class RecordingLogSink: Sendable {
    private let state = Mutex((time: Int64(0), lines: [String]()))

    var lines: [String] { state.withLock { $0.lines } }
    var time: Int64 {
        get { state.withLock { $0.time } }
        set { state.withLock { $0.time = newValue } }
    }
    func add(_ line: String) { state.withLock { $0.lines.append(line) } }
    func logging(_ level: LogLevel = .info, format: LogFormat = .text) -> Logging {
        Logging(
            level: level, format: format, clock: { Timestamp(self.time) }, sink: { self.add($0) })
    }
}

@Suite("Logging")
struct LogTests {
    @Test func `a log line contains the timestamp, level, event and fields in order`() {
        let sink = RecordingLogSink()
        sink.time = 1_795_251_600_123
        sink.logging().log("controller").info(
            "leaderElected", ["partition": TopicPartition("orders", 3), "epoch": 7])
        #expect(
            sink.lines == [
                "2026-11-21T09:00:00.123Z INFO leaderElected partition=orders-3 epoch=7"
            ])
    }

    @Test func `a JSON log line is one object in which a value cannot start a new line`() {
        let sink = RecordingLogSink()
        sink.logging(format: .json).log("broker").warn(
            "rejected", ["client": "a\"\nb", "level": 7])
        let expected =
            #"{"time":"1970-01-01T00:00:00.000Z","level":"WARN","event":"rejected","#
            + #""fields":{"client":"a\"\nb","level":"7"}}"#
        #expect(sink.lines == [expected])
    }

    @Test func `the same event of many partitions becomes one line that lists user topics first`() {
        let sink = RecordingLogSink()
        let log = sink.logging().log("broker")
        let names = (0..<11).map { "__i-\($0)" } + ["orders-0"]
        let needsTimer = names.map {
            log.addToSummary("loaded", ["by": 1], partition: $0, totals: ["bytes": 2])
        }
        #expect(needsTimer == [true] + Array(repeating: false, count: 11))
        _ = log.addToSummary("loaded", ["by": 2], partition: "orders-1", totals: ["bytes": 5])
        #expect(sink.lines.isEmpty)
        log.writeSummaries()
        log.writeSummaries()
        let listed = (["orders-0"] + names.prefix(9)).joined(separator: ", ")
        let expected = [
            "loaded by=1 partitions=12 bytes=24 names=\"\(listed) and 2 more\"",
            "loaded by=2 partitions=1 bytes=5 names=orders-1",
        ]
        #expect(sink.lines == expected.map { "1970-01-01T00:00:00.000Z INFO \($0)" })
    }

    @Test func `summaries are written at once when their number reaches the limit`() {
        let sink = RecordingLogSink()
        let log = sink.logging().log("broker")
        for index in 0..<PartitionEventSummaries.pendingMax {
            _ = log.addToSummary("loaded", ["by": index], partition: "orders-0", totals: [:])
        }
        #expect(sink.lines.count == PartitionEventSummaries.pendingMax)
    }

    @Test func `at the level DEBUG each partition has its own line instead of a summary`() {
        let sink = RecordingLogSink()
        let log = sink.logging(.debug).log("broker")
        #expect(!log.addToSummary("loaded", [:], partition: "orders-0", totals: ["bytes": 2]))
        #expect(sink.lines == ["1970-01-01T00:00:00.000Z DEBUG loaded partition=orders-0 bytes=2"])
    }

    @Test func `a log line shows durations in milliseconds and rounds floating-point numbers`() {
        let sink = RecordingLogSink()
        sink.logging().log("broker").info(
            "loaded", ["took": Duration.microseconds(12_345), "rate": 1_048_576.25])
        #expect(sink.lines == ["1970-01-01T00:00:00.000Z INFO loaded took=12ms rate=1048576"])
    }

    @Test func `log fields are not evaluated below the logger's level`() {
        let sink = RecordingLogSink()
        let log = sink.logging().log("raft")
        var built = 0
        func count() -> Int {
            built += 1
            return built
        }
        log.debug("fetched", ["count": count()])
        #expect(built == 0)
        log.info("fetched", ["count": count()])
        #expect(built == 1)
    }

    @Test func `log levels can change at run time and default to the root level`() {
        let sink = RecordingLogSink()
        let logging = sink.logging()
        let raft = logging.log("raft")
        let storage = logging.log("storage")
        logging.setLevel("raft", .debug)
        logging.setLevel(Logging.root, .error)
        #expect(raft.isEnabled(.debug))
        #expect(!storage.isEnabled(.warn))
        #expect(logging.levels.map(\.name) == ["root", "raft", "storage"])
        logging.setLevel("raft", nil)
        #expect(!raft.isEnabled(.warn))
    }

    @Test func `control characters in log fields are escaped to prevent log injection`() {
        let sink = RecordingLogSink()
        sink.logging().log("net").warn(
            "refused", ["reason": "a\nb \"c\" \u{1B}[0m", "client": ""])
        #expect(
            sink.lines.first?.hasSuffix(
                #"refused reason="a\nb \"c\" \u{1b}[0m" client="""#) ?? false)
    }

    @Test func `long log field values are truncated`() {
        let sink = RecordingLogSink()
        sink.logging().log("net").warn(
            "refused", ["reason": String(repeating: "x", count: 100_000)])
        #expect(sink.lines[0].utf8.count < 1200)
    }

    @Test
    func `repeated log events from a peer are rate-limited and suppressed events are counted`() {
        let sink = RecordingLogSink()
        let logging = sink.logging()
        let log = logging.log("net")
        for _ in 0..<5 {
            log.write(.warn, "invalidFrame", peer: "10.0.0.5", ["peer": "10.0.0.5:1"])
        }
        log.write(.warn, "invalidFrame", peer: "10.0.0.6", ["peer": "10.0.0.6:1"])
        #expect(sink.lines.count == 2)
        sink.time += LogRateLimiter.interval
        log.write(.warn, "invalidFrame", peer: "10.0.0.5", ["peer": "10.0.0.5:9"])
        #expect(sink.lines.last?.hasSuffix("peer=10.0.0.5:9 suppressed=4") ?? false)
    }

    @Test func `the count of suppressed log lines is reported even if nothing else is logged`() {
        let sink = RecordingLogSink()
        let logging = sink.logging()
        for _ in 0..<3 { logging.log("net").write(.warn, "invalidFrame", peer: "a") }
        logging.reportSuppressed()
        #expect(sink.lines.count == 1)
        sink.time += LogRateLimiter.interval
        logging.reportSuppressed()
        logging.reportSuppressed()
        #expect(sink.lines.count == 2)
        #expect(sink.lines.last?.hasSuffix("WARN invalidFrame peer=a suppressed=2") ?? false)
    }

    @Test func `the log rate limiter tracks a bounded number of peers`() {
        let sink = RecordingLogSink()
        let log = sink.logging().log("net")
        for peer in 0..<5000 { log.write(.warn, "invalidFrame", peer: "\(peer)") }
        #expect(sink.lines.count == LogRateLimiter.entriesMax + 1)
    }

    @Test func `the stack depth of the failure observer does not grow with each warning`() {
        let logging = RecordingLogSink().logging(.error)
        let stackAddresses = Mutex<[UInt]>([])
        logging.observeFailures { _, _, _ in
            var local = 0
            let address = unsafe withUnsafeMutablePointer(to: &local) { UInt(bitPattern: $0) }
            stackAddresses.withLock { $0.append(address) }
        }
        let log = logging.log("net")
        for _ in 0..<1000 { log.write(.warn, "invalidFrame") }
        let addresses = stackAddresses.withLock { $0 }
        #expect(addresses.count == 1000)
        #expect(addresses.first == addresses.last)
    }
}
