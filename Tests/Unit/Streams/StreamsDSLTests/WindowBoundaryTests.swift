import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

@Suite struct WindowBoundaryTests {
    private typealias Stream = KStream<String, String>
    private typealias Counts = KTable<Windowed<String>, Int64>

    /// Returns a driver for the topology that `define` builds from the streams `in` and `other`.
    private func makeDriver(
        options: ProcessingOptions = ProcessingOptions(applicationID: "app"),
        _ define: (Stream, Stream) -> Stream
    ) throws -> TopologyTestDriver {
        let builder = StreamsBuilder()
        define(builder.stream("in"), builder.stream("other")).to("out")
        return try TopologyTestDriver(builder.build(), options: options)
    }

    private func pipeRecords(
        _ times: [Int64], to topic: String = "in", in driver: TopologyTestDriver
    )
        throws
    {
        for time in times {
            try driver.input(topic, key: .string, value: .string).pipe(
                key: "k", value: String(time), timestamp: time)
        }
    }

    /// Counts records with these timestamps, and returns the final `start-end=count` of each window.
    private func windowCounts(
        _ times: [Int64], _ aggregate: (KGroupedStream<String, String>) -> Counts
    )
        throws -> String
    {
        let driver = try makeDriver { input, _ in
            aggregate(input.groupByKey()).toStream().map { key, count in
                (key.map { "\($0.window.start)-\($0.window.end)" }, count.map { String($0) })
            }
        }
        try pipeRecords(times, in: driver)
        let rows = try driver.output("out", key: .string, value: .string).readTable()
        return rows.map { "\($0)=\($1)" }.sorted().joined(separator: " ")
    }

    @Test
    func `a time window accepts records until stream time reaches its end plus the grace period`()
        throws
    {
        let tumbling = TimeWindows.tumbling(.milliseconds(10), grace: .milliseconds(5))
        let hopping = TimeWindows.hopping(.milliseconds(10), advance: .milliseconds(5))
        let cases: [(TimeWindows, [Int64], String)] = [
            (tumbling, [10, 19, 20], "10-20=2 20-30=1"),
            (tumbling, [24, 19], "10-20=1 20-30=1"),
            (tumbling, [25, 19], "20-30=1"),
            (hopping, [24, 19], "15-25=2 20-30=1"),
            (hopping, [25, 24], "20-30=2 25-35=1"),
        ]
        for (windows, times, expected) in cases {
            #expect(
                try windowCounts(times) { $0.windowed(by: windows).count() } == expected, "\(times)"
            )
        }
    }

    @Test func `a sliding window includes both its start and its end`() throws {
        let windows = TimeWindows.sliding(.milliseconds(10))
        let cases: [([Int64], String)] = [
            ([20, 30], "10-20=1 20-30=2 21-31=1"), ([20, 31], "10-20=1 21-31=1"),
        ]
        for (times, expected) in cases {
            #expect(
                try windowCounts(times) { $0.windowed(by: windows).count() } == expected, "\(times)"
            )
        }
    }

    @Test
    func
        `a session window accepts records within its gap until the gap and the grace period have passed`()
        throws
    {
        let windows = SessionWindows.inactivity(.milliseconds(10), grace: .milliseconds(20))
        let cases: [([Int64], String)] = [
            ([10, 20], "10-20=2"),
            ([10, 21], "10-10=1 21-21=1"),
            ([10, 30, 20], "10-30=3"),
            ([50, 20], "20-20=1 50-50=1"),
            ([50, 19], "50-50=1"),
        ]
        for (times, expected) in cases {
            #expect(
                try windowCounts(times) { $0.sessions(by: windows).count() } == expected, "\(times)"
            )
        }
    }

    @Test
    func `a final result is emitted when stream time reaches the window end plus the grace period`()
        throws
    {
        let windows = TimeWindows.tumbling(.milliseconds(10), grace: .milliseconds(5))
        for (time, expected): (Int64, String) in [(24, ""), (25, "10-20=1")] {
            let emitted = try windowCounts([10, time]) {
                $0.windowed(by: windows, emit: .onWindowClose).count()
            }
            let suppressed = try windowCounts([10, time]) {
                $0.windowed(by: windows).count().suppressUntilWindowCloses()
            }
            #expect(emitted == expected && suppressed == expected, "\(time)")
        }
    }

    @Test
    func `a stream-stream join matches records at both bounds of its window and none outside`()
        throws
    {
        let window = JoinWindow(
            before: .milliseconds(2), after: .milliseconds(5), grace: .seconds(1))
        let driver = try makeDriver { $0.join(stream: $1, window: window) { _, _, right in right } }
        try pipeRecords([100], in: driver)
        try pipeRecords([97, 98, 105, 106], to: "other", in: driver)
        #expect(
            try driver.output("out", key: .string, value: .string).readValues() == ["98", "105"])
    }

    @Test
    func `the dead letter of a buffered result does not contain an unrelated input record`()
        throws
    {
        var options = ProcessingOptions(applicationID: "app")
        (options.processingErrorHandler, options.deadLetterTopic) = (.resume, "dead")
        let driver = try makeDriver(options: options) { input, other in
            input.merge(other).toTable().suppress(for: .milliseconds(10)).toStream()
                .filter { _, _ in try Bool?.none.requireNonNull() }
        }
        try pipeRecords([0], in: driver)
        // This record also has offset 0. It advances stream time, which emits the first record's result.
        try driver.input("other", key: .string, value: .string).pipe(
            key: "b", value: "b", timestamp: 10)
        #expect(driver.readRawRecords(from: "dead").map(\.value) == [nil])
    }
}
