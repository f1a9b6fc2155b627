import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Synchronization
import Testing

@Suite struct CustomStoreTests {
    private final class EventLog: Sendable {
        private let events = Mutex<[String]>([])

        var all: [String] { events.withLock { $0 } }

        func append(_ event: String) { events.withLock { $0.append(event) } }
    }

    /// A backend that logs its writes and its closing, and passes all calls to another backend.
    private final class LoggingBackend: StateBackend {
        private let base: any StateBackend
        private let log: (String) -> Void

        init(_ base: any StateBackend, log: @escaping (String) -> Void) {
            (self.base, self.log) = (base, log)
        }

        func openKeyspace(named name: String) throws(StateStoreError) -> Int {
            try base.openKeyspace(named: name)
        }

        func value(for key: [UInt8], in space: Int) throws(StateStoreError) -> [UInt8]? {
            try base.value(for: key, in: space)
        }

        func scan(_ range: ByteRange, in space: Int, reversed: Bool, limit: Int)
            throws(StateStoreError) -> [(key: [UInt8], value: [UInt8])]
        { try base.scan(range, in: space, reversed: reversed, limit: limit) }

        func write(_ mutations: [StateMutation]) throws(StateStoreError) {
            log("write")
            try base.write(mutations)
        }

        func close() throws(StateStoreError) {
            log("close")
            try base.close()
        }
    }

    /// A wrapper that leaves processors unchanged, and replaces the stores of counts.
    private struct CountStoreWrapper: ProcessorWrapper {
        typealias Definition = StoreDefinition<KeyValueStore<String, Int64>>

        let replace: @Sendable (Definition, _ processors: [String]) -> Definition

        func wrap<Key, Value>(_ processor: any Processor<Key, Value>, context: ProcessingContext)
            -> any Processor<Key, Value>
        { processor }

        func wrapStore<Store>(_ store: StoreDefinition<Store>, processors: [String])
            -> StoreDefinition<Store>
        {
            (store as? Definition).flatMap { replace($0, processors) as? StoreDefinition<Store> }
                ?? store
        }
    }

    private let log = EventLog()

    private func loggingSupplier(_ name: String) -> StoreSupplier {
        StoreSupplier(name) { [log] store in
            LoggingBackend(store.base) { log.append("\(name) \($0) \(store.name)") }
        }
    }

    /// Counts the key `a` twice in the store `counts`.
    private func runCount(_ options: StreamsBuilderOptions) throws -> TopologyTestDriver {
        let builder = StreamsBuilder(options)
        builder.stream("in", key: .string, value: .string).groupByKey().count(
            as: "counts", named: "count"
        )
        .toStream().to("out")
        let driver = try TopologyTestDriver(builder.build())
        for _ in 0..<2 {
            try driver.input("in", key: .string, value: .string).pipe(key: "a", value: "")
        }
        #expect(try driver.output("out", key: .string, value: .int64).readValues() == [1, 2])
        return driver
    }

    @Test func `the default supplier provides the backend of every kind of DSL store`() throws {
        let builder = StreamsBuilder(
            StreamsBuilderOptions(storeType: .custom(loggingSupplier("custom"))))
        let input = builder.stream("in", key: .string, value: .string)
        let (group, second) = (input.groupByKey(), Duration.seconds(1))
        _ = group.count(as: Materialized("built-in", storeType: .persistent))
        _ = group.windowed(by: .tumbling(second)).count(as: "windows")
        _ = group.sessions(by: .inactivity(second)).count(as: "sessions")
        _ = input.toTable(as: .versioned("versions", history: second))
        _ = input.join(stream: input, window: .within(second), with: StreamJoined(storeName: "j")) {
            _, a, _ in a
        }
        let table = input.toTable(as: "rows")
        _ = table.join(foreign: table, on: { $1 }, with: TableJoined(name: "fk")) { _, a, _ in a }
        let driver = try TopologyTestDriver(builder.build())
        try driver.input("in", key: .string, value: .string).pipe(key: "a", value: "a")
        let stores = [
            "windows", "sessions", "versions", "j-this-join-store", "j-other-join-store", "rows",
            "fk-subscription-store",
        ]
        #expect(Set(log.all) == Set(stores.map { "custom write \($0)" }))
    }

    @Test func `a wrapper decorates the backend of a store that has a custom supplier`() throws {
        let outer = loggingSupplier("outer")
        let wrapper = CountStoreWrapper { store, processors in
            #expect(processors == ["count"])
            return store.withSupplier(outer)
        }
        try runCount(
            StreamsBuilderOptions(
                storeType: .custom(loggingSupplier("inner")), processorWrapper: wrapper)
        )
        .close()
        let commit = ["outer write counts", "inner write counts"]
        #expect(log.all == commit + commit + ["outer close counts", "inner close counts"])
    }

    @Test func `a wrapper replaces a store with a definition that has another serde`() throws {
        let text = Serde<Int64>.json()
        let wrapper = CountStoreWrapper { store, _ in
            Stores.keyValue(store.name, key: .string, value: text)
        }
        let driver = try runCount(StreamsBuilderOptions(processorWrapper: wrapper))
        let changelog = driver.output("test-counts-changelog", key: .string, value: .string)
        #expect(try changelog.readValues() == ["1", "2"])
    }

    @Test func `a wrapper that renames a store is rejected`() {
        let wrapper = CountStoreWrapper { _, _ in
            Stores.keyValue("other", key: .string, value: .int64)
        }
        #expect(throws: TopologyError.self) {
            try runCount(StreamsBuilderOptions(processorWrapper: wrapper))
        }
    }

    @Test
    func `a supplier that fails is named in the error, and the backends that are open are closed`()
    {
        let failing = StoreSupplier("failing") { _ in
            throw SerializationError("The disk is missing.")
        }
        let options = StreamsBuilderOptions(
            storeType: .custom(loggingSupplier("inner")),
            processorWrapper: CountStoreWrapper { store, _ in store.withSupplier(failing) })
        let error = #expect(throws: StateStoreError.self) { try runCount(options) }
        #expect(
            error?.description.hasPrefix("The supplier failing cannot open store counts") == true)
        #expect(log.all == ["inner close counts"])
    }
}
