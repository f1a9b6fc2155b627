import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

@Suite struct BuilderTests {
    private struct TypeWithoutSerde {}

    private struct Order: Codable, Equatable, DefaultSerdeProviding {
        var total: Int
        static var serde: Serde<Order> { .json() }
    }

    private let builder = StreamsBuilder()
    private var input: KStream<String, String> { builder.stream("in") }

    private func runTopology(_ records: [(String?, String?)]) throws -> TopologyTestDriver {
        let driver = try TopologyTestDriver(builder.build())
        let topic = driver.input("in", key: .string, value: .string)
        for (key, value) in records { try topic.pipe(key: key, value: value) }
        return driver
    }

    private func topologyErrorMessage(_ define: (StreamsBuilder, KStream<String, String>) -> Void)
        -> String
    {
        let builder = StreamsBuilder()
        define(builder, builder.stream("in"))
        do {
            _ = try builder.build()
            return "no error"
        } catch {
            return error.description
        }
    }

    @Test func `the documented word count topology emits the count of each word`() throws {
        builder.stream("in", key: .string, value: .string)
            .flatMapValues { $0?.split(separator: " ").map(String.init) ?? [] }
            .groupBy { _, word in word }
            .count(as: "counts")
            .toStream()
            .to("word-counts")
        let counts = try runTopology([(nil, "a b a"), (nil, nil), ("k", "a")])
            .output("word-counts", key: .string, value: .int64)
        #expect(try counts.readTable() == ["a": 3, "b": 1])
    }

    @Test func `an operator prefers the serde of its input to the default serde of the type`()
        throws
    {
        let reversed = Serde<String>(
            serialize: { text, _ in text.utf8.reversed() },
            deserialize: { bytes, _ in String(decoding: bytes.reversed(), as: UTF8.self) })
        builder.stream("in", key: reversed, value: .string)
            .mapValues { try Order(total: $0.requireNonNull().count) }.groupByKey()
            .reduce { Order(total: $0.total + $1.total) }.toStream().to("out")
        let output = try runTopology([("ab", "x"), ("ab", "yz")]).output(
            "out", key: .string, value: .string)
        #expect(try output.readTable() == ["ab": #"{"total":3}"#])
    }

    @Test func `building an invalid topology throws an error instead of crashing`() {
        let second = Duration.seconds(1)
        let mistakes: [(String, (StreamsBuilder, KStream<String, String>) -> Void)] = [
            (
                "no serde for TypeWithoutSerde",
                { $1.mapValues { _ in TypeWithoutSerde() }.to("out") }
            ),
            ("has an optional type", { _ = $1.mapValues { $0.map { Int($0) } } }),
            ("has an optional type", { _ = $1.selectKey { key, _ in key.map { Int($0) } } }),
            ("has an optional type", { _ = $1.toTable().mapValues { [Int($0)].first } }),
            ("already used", { $1.peek(named: "a") { _, _ in }.to("out", named: "a") }),
            ("not valid", { _ = $1.groupByKey().windowed(by: .tumbling(.zero)).count() }),
            ("not valid", { _ = $1.groupByKey().sessions(by: .inactivity(.zero)).count() }),
            (
                "never closes",
                { _ = $1.groupByKey().windowed(by: .unlimited(), emit: .onWindowClose).count() }
            ),
            (
                "at least 1000 ms",
                {
                    _ = $1.groupByKey().windowed(by: .tumbling(second)).count(
                        as: Materialized(retention: .zero))
                }
            ),
            (
                "cannot suppress",
                { _ = $1.toTable(as: .versioned("v", history: second)).suppress(for: second) }
            ),
            (
                "needs a versioned table",
                { _ = $1.join(table: $1.toTable(), grace: second) { _, a, _ in a } }
            ),
            ("different builders", { $1.merge(StreamsBuilder().stream("other")).to("out") }),
            (
                "different partition counts",
                {
                    _ = $1.repartition(partitions: 1).join(
                        stream: $1.repartition(partitions: 2), window: .within(second)
                    ) { _, a, _ in a }
                }
            ),
        ]
        for (expected, define) in mistakes {
            let error = topologyErrorMessage(define)
            #expect(
                error.split(separator: expected, omittingEmptySubsequences: false).count > 1,
                "\(error)")
        }
    }

    @Test func `a processor wrapper decorates the processors of the DSL`() throws {
        struct RecordDoublingWrapper: ProcessorWrapper {
            func wrap<Key, Value>(
                _ processor: any Processor<Key, Value>, context: ProcessingContext
            )
                -> any Processor<Key, Value>
            {
                ClosureProcessor<Key, Value> { record in
                    for _ in 0..<2 { try processor.process(record) }
                }
            }
        }
        let builder = StreamsBuilder(
            StreamsBuilderOptions(processorWrapper: RecordDoublingWrapper()))
        builder.stream("in", key: .string, value: .string).groupByKey().count().toStream().to("out")
        let driver = try TopologyTestDriver(builder.build(), cacheBytes: 0)
        try driver.input("in", key: .string, value: .string).pipe(key: "a", value: "b")
        #expect(try driver.output("out", key: .string, value: .int64).readValues() == [1, 1, 2, 2])
    }

    @Test func `the default store type applies to every store without an explicit type`() throws {
        let builder = StreamsBuilder(StreamsBuilderOptions(storeType: .inMemory))
        let group = builder.stream("in", key: .string, value: .string).groupByKey()
        _ = group.count(as: "default")
        _ = group.count(as: Materialized("chosen", storeType: .persistent))
        let stores = try TopologyPlan(builder.build(), applicationID: "app").merged.stores
        #expect(stores.map(\.configuration.isPersistent) == [false, true])
    }

    @Test
    func `the processor of a global store writes the records of the global topic to the store`()
        throws
    {
        let lengths = Stores.keyValue("lengths", key: .string, value: .int)
        input.to("out")
        builder.addGlobalStore(lengths, topic: "global") { context in
            let store = try context.store(lengths)
            return ClosureProcessor<String, String> { try store.put($0.key ?? "", $0.value?.count) }
        }
        let driver = try runTopology([])
        try driver.input("global", key: .string, value: .string).pipe(key: "a", value: "xyz")
        #expect(try driver.store(lengths).get("a") == 3)
    }
}
