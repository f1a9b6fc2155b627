import Serialization
import StreamsCore
import StreamsDSL
import Testing

/// Tests the copartition requirements that Kafka Streams omits, which `DifferentialTests` therefore cannot compare.
@Suite struct CopartitionTests {
    private let builder = StreamsBuilder()

    private func stream(_ topic: String) -> KStream<String, String> {
        builder.stream([topic], key: .string, value: .string)
    }

    private func table(_ topic: String) -> KTable<String, String> { stream(topic).toTable() }

    private func join(_ stream: KStream<String, String>, _ table: KTable<String, String>) {
        stream.join(table: table) { _, value, _ in value }.to("out")
    }

    private func groups() throws -> [[String]] {
        try builder.build().copartitionedTopics().map { $0.sorted() }
    }

    private func cogroup(
        _ first: KGroupedStream<String, String>, _ second: KGroupedStream<String, String>
    )
        -> KTable<String, String>
    {
        first.cogroup(from: "") { _, _, sum in sum }.cogroup(second) { _, _, sum in sum }
            .aggregate()
    }

    @Test func `a cogroup copartitions the repartition topic of an input`() throws {
        _ = cogroup(stream("a").groupByKey(), stream("b").groupBy(named: "g") { key, _ in key })
        #expect(try groups() == [["a", "app-g-repartition"]])
    }

    @Test func `a join copartitions the topics of a cogrouped table`() throws {
        join(stream("c"), cogroup(stream("a").groupByKey(), stream("b").groupByKey()))
        #expect(try groups() == [["a", "b", "c"]])
    }

    @Test func `a join copartitions the topic of a suppressed table`() throws {
        let buffer = SuppressionBuffer(maxRecords: 1, maxBytes: .max, whenFull: .emitEarly)
        join(stream("a"), table("b").suppress(for: .seconds(1), buffer: buffer))
        #expect(try groups() == [["a", "b"]])
    }

    @Test func `a join copartitions a topic that an earlier stream also reads`() throws {
        stream("a").to("copy")
        join(stream("a"), table("b"))
        #expect(try groups() == [["a", "b"]])
    }

    @Test func `a join copartitions a repartition topic that two aggregations share`() throws {
        let grouped = stream("a").groupBy(named: "g") { key, _ in key }
        _ = grouped.count()
        join(stream("b"), grouped.reduce { first, _ in first })
        #expect(try groups() == [["app-g-repartition", "b"]])
    }

    @Test func `two joins copartition the repartition topic that they share`() throws {
        let rekeyed = stream("a").selectKey(named: "k") { key, _ in key }
        join(rekeyed, table("b"))
        join(rekeyed, table("c"))
        #expect(try groups() == [["app-k-repartition", "b", "c"]])
    }
}

extension Topology {
    /// Returns the topic names of each copartition group of the application `app`.
    func copartitionedTopics() throws -> [[String]] {
        try TopologyPlan(self, applicationID: "app").merged.copartitionGroups.map { group in
            group.flatMap { input in
                switch input {
                case .names(let names): names
                case .pattern(let pattern): [pattern]
                }
            }
        }
    }
}
