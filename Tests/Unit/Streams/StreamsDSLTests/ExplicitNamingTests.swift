import Serialization
import StreamsCore
import StreamsDSL
import Testing

@Suite struct ExplicitNamingTests {
    private typealias Stream = KStream<String, String>
    private typealias Table = KTable<String, String>

    /// Returns the error of a topology that requires explicit names, or nil if the topology is valid.
    private func buildError(_ define: (Stream, Table) -> Any) -> String? {
        let builder = StreamsBuilder(StreamsBuilderOptions(requiresExplicitNames: true))
        _ = define(
            builder.stream("in"),
            builder.table("rows", as: .versioned("rows", history: .seconds(9))))
        do {
            _ = try builder.build()
            return nil
        } catch {
            return error.description
        }
    }

    @Test func `every operator with state is rejected without a name and accepted with a name`() {
        let second = Duration.seconds(1)
        let operators: [(generated: String, define: (Stream, Table, String?) -> Any)] = [
            (
                "KSTREAM-AGGREGATE-STATE-STORE-",
                { stream, _, name in stream.groupByKey().count(as: Materialized(name)) }
            ),
            ("KSTREAM-REPARTITION-", { stream, _, name in stream.repartition(named: name) }),
            (
                "KSTREAM-TOTABLE-",
                { stream, _, name in stream.selectKey { $1 }.toTable(as: "table", named: name) }
            ),
            (
                "KSTREAM-KEY-SELECT-",
                { $0.selectKey { $1 }.join(table: $1, named: $2) { _, a, _ in a } }
            ),
            ("-Buffer", { $0.join(table: $1, grace: second, named: $2) { _, a, _ in a } }),
            (
                "KSTREAM-OUTERSHARED-",
                { stream, _, name in
                    stream.leftJoin(
                        stream: stream, window: .within(second), with: StreamJoined(storeName: name)
                    ) { _, a, _ in a }
                }
            ),
            (
                "KTABLE-SUPPRESS-STATE-STORE-",
                { stream, _, name in stream.toTable(as: "table").suppress(for: second, named: name)
                }
            ),
            (
                "KTABLE-AGGREGATE-STATE-STORE-",
                { _, table, name in table.groupBy { ($1, $0) }.count(as: Materialized(name)) }
            ),
            (
                "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-",
                { _, table, name in
                    table.join(
                        foreign: table, on: { $1 }, with: TableJoined(name: name), as: "joined"
                    ) {
                        _, a, _ in a
                    }
                }
            ),
        ]
        for (generated, define) in operators {
            #expect(buildError { define($0, $1, nil) }?.contains(generated) == true, "\(generated)")
            #expect(buildError { define($0, $1, "named") } == nil, "\(generated)")
        }
    }

    @Test func `a table without a store name is rejected although it creates no store`() {
        let error = buildError { stream, _ in stream.toTable(named: "named") }
        #expect(error?.contains("KSTREAM-TOTABLE-STATE-STORE-") == true)
        #expect(buildError { stream, _ in stream.toTable(as: "table") } == nil)
    }

    @Test func `a suppression without a changelog needs no name`() {
        let buffer = SuppressionBuffer(changelog: .disabled)
        let error = buildError { stream, _ in
            stream.toTable(as: "table").suppress(for: .seconds(1), buffer: buffer)
        }
        #expect(error == nil)
    }

    @Test func `a store may keep a formerly generated name as its explicit name`() {
        let error = buildError { stream, _ in
            stream.groupBy { $1 }.count(as: "KSTREAM-AGGREGATE-STATE-STORE-0000000004")
        }
        #expect(error == nil)
    }
}
