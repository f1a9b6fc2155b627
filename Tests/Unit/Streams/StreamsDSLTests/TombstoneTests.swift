import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

@Suite struct TombstoneTests {
    private typealias Stream = KStream<String, String>

    /// Runs the records through the operators, one millisecond apart. Returns the output as `key=value`, with `~` for
    /// null.
    private func output(
        for records: [(String?, String?)] = [("a", nil), ("b", nil), (nil, "1")],
        of define: (Stream) -> Stream
    ) throws -> [String] {
        let builder = StreamsBuilder()
        define(builder.stream("in")).to("out")
        let driver = try TopologyTestDriver(builder.build(), cacheBytes: 0)
        let input = driver.input("in", key: .string, value: .string, autoAdvance: .milliseconds(1))
        for (key, value) in records { try input.pipe(key: key, value: value) }
        return try driver.output("out", key: .string, value: .string).readRecords()
            .map { "\($0.key ?? "~")=\($0.value ?? "~")" }
    }

    @Test func `a predicate decides whether a tombstone passes a filter or enters a branch`() throws
    {
        #expect(try output { $0.filter { key, _ in key == "b" } } == ["b=~"])
        #expect(try output { $0.filterNot { key, _ in key == "b" } } == ["a=~", "~=1"])
        #expect(try output { $0.split().branch { key, _ in key == "b" } } == ["b=~"])
    }

    @Test func `operators that change the key forward tombstones under the new key`() throws {
        #expect(
            try output { $0.selectKey { key, _ in key?.uppercased() } } == ["A=~", "B=~", "~=1"])
        #expect(try output { $0.map { ($0?.uppercased(), $1) } } == ["A=~", "B=~", "~=1"])
        #expect(try output { $0.flatMap { [($1, $0)] } } == ["~=a", "~=b", "1=~"])
    }

    @Test func `operators that change the value can replace and create tombstones`() throws {
        #expect(try output { $0.mapValues { $0 ?? "none" } } == ["a=none", "b=none", "~=1"])
        #expect(try output { $0.mapValuesWithKey { key, _ in key } } == ["a=a", "b=b", "~=~"])
        #expect(try output { $0.flatMapValues { [$0 ?? "none"] } } == ["a=none", "b=none", "~=1"])
        #expect(
            try output(for: [("a", nil)]) { $0.flatMapValuesWithKey { [$0, $1] } } == [
                "a=a", "a=~",
            ])
    }

    /// Kafka's `CachingKeyValueStore` forwards nothing for a key that has neither an old nor a new value at a flush,
    /// although its `get` has returned the cached value to `KTableKTableInnerJoin`.
    @Test(arguments: [(0, ["k=LR", "k=~"]), (1_000, ["k=LR"])])
    func `as in Kafka, a join keeps a row that a record cache has seen created and deleted`(
        cacheBytes: Int, expected: [String]
    ) throws {
        let builder = StreamsBuilder()
        // The driver commits after each input record, so a single record causes all three updates.
        let updates = builder.stream("in", key: .string, value: .string)
            .flatMapValues { _ in ["L", "R", nil] as [String?] }
        let left = updates.filter { _, value in value != "R" }
            .toTable(as: "left")
        let right = updates.filter { _, value in value == "R" }
            .toTable(as: Materialized("right", isCached: false))
        left.join(right) { _, left, right in left + right }.toStream().to(
            "out", key: .string, value: .string)
        let driver = try TopologyTestDriver(builder.build(), cacheBytes: cacheBytes)
        try driver.input("in", key: .string, value: .string).pipe(key: "k", value: "")
        let output = try driver.output("out", key: .string, value: .string).readRecords()
        #expect(output.map { "\($0.key ?? "~")=\($0.value ?? "~")" } == expected)
    }

    @Test func `flatMap accepts a function that returns pairs without optionals`() throws {
        @Sendable func pairs(_ key: String?, _: String?) -> [(String, String)] {
            [("k", key ?? "-")]
        }
        #expect(try output { $0.flatMap { pairs($0, $1) } } == ["k=a", "k=b", "k=-"])
    }

    @Test(arguments: ["peek", "forEach", "mapValues", "groupBy"])
    func `a closure that requires a value fails with the position of the tombstone`(name: String) {
        let error = #expect(throws: StreamsError.self) {
            try output(for: [("a", "1"), ("a", nil)]) { input in
                switch name {
                case "peek": _ = input.peek(named: name) { _ = try $1.requireNonNull() }
                case "forEach": input.forEach(named: name) { _ = try $1.requireNonNull() }
                case "mapValues": _ = input.mapValues(named: name) { try $0.requireNonNull() }
                default: _ = input.groupBy(named: name) { try $1.requireNonNull() }
                }
                return input
            }
        }
        #expect(error?.kind == .processing)
        #expect(error?.processor == name)
        #expect(error?.input == InputPosition(topic: "in", partition: 0, offset: 1))
    }

    @Test func `the stream of a session count has a tombstone for each session that was merged`()
        throws
    {
        let sessions = try output(for: [("a", "x"), ("a", "x"), ("a", "x")]) { clicks in
            clicks.groupByKey().sessions(by: .inactivity(.seconds(1))).count().toStream()
                .map { key, count in
                    let session = try key.requireNonNull()
                    return (session.key, "\(session.window.end):\(count, default: "null")")
                }
        }
        #expect(sessions == ["a=0:1", "a=0:null", "a=1:2", "a=1:null", "a=2:3"])
    }

    @Test func `the closures of windowed aggregations receive tombstones`() throws {
        func results(
            _ aggregate: (KGroupedStream<String, String>) -> KTable<Windowed<String>, String>
        )
            throws -> [String]
        {
            try output(for: [("a", "1"), ("a", nil)]) {
                aggregate($0.groupByKey()).toStream().selectKey { key, _ in key?.key }
            }
        }
        let windows = TimeWindows.tumbling(.seconds(1))
        let append: @Sendable (String, String?, String) -> String = { $2 + ($1 ?? "-") }
        #expect(try results { $0.windowed(by: windows).reduce { $1 } } == ["a=1", "a=~"])
        #expect(
            try results { $0.windowed(by: windows).aggregate(from: "", append) } == ["a=1", "a=1-"])
        #expect(
            try results { $0.cogroup(from: "", append).aggregateWindows(windows) } == [
                "a=1", "a=1-",
            ])
    }
}
