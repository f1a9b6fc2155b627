import MartletStreams

extension Scenario {
    /// Uses the operators that move records between partitions. The operators' final results do not depend on the order
    /// in which partitions are read. Each result is a row of `out` whose key starts with the name of its operator.
    ///
    /// `orders` maps an order to a customer, `customers` maps a customer to a region, and the values of `in` and
    /// `other` are customers.
    @Sendable static func partitioned(_ properties: Properties) throws -> Topology {
        let builder = StreamsBuilder()
        let (second, day) = (Duration.seconds(1), Duration.seconds(86_400))
        func table(_ name: String) -> KTable<String, String> {
            builder.table(topic(name, properties), key: .string, value: .string)
        }
        func byCustomer(_ name: String) -> KStream<String, String> {
            builder.stream(.names([topic(name, properties)]), key: .string, value: .string)
                .map { key, customer -> (String?, String?) in (customer, key) }
        }
        func write<Key, Value>(
            _ label: String, _ stream: KStream<Key, Value>, key: @escaping @Sendable (Key) -> String
        ) {
            stream.process { (context: ProcessorContext<String, String>) in
                ClosureProcessor<Key, Value> {
                    try context.forward(
                        $0.withKey($0.key.map { "\(label)/\(key($0))" }).withValue(
                            $0.value.map { "\($0)" }))
                }
            }
            .to(topic("out", properties))
        }
        let windowed: @Sendable (Windowed<String>) -> String = {
            "\($0.key)@\($0.window.start)-\($0.window.end)"
        }

        let (orders, customers) = (table("orders"), table("customers"))
        let inner = orders.join(foreign: customers, on: { _, customer in customer }) {
            _, _, region in region
        }
        let left = orders.leftJoin(foreign: customers, on: { _, customer in customer }) {
            _, customer, region in
            "\(customer):\(region ?? "none")"
        }
        // Remove empty groups from the result, because timing determines whether a group ever contained a row.
        let regions = inner.groupBy { order, region -> (String?, String?) in (region, order) }
            .count()
            .filter { _, count in count > 0 }
        let perCustomer = orders.groupBy { order, customer -> (String?, String?) in
            (customer, order)
        }.count()
        let summary = perCustomer.join(customers) { _, count, region in "\(count):\(region)" }
        write("inner", inner.toStream()) { $0 }
        write("left", left.toStream()) { $0 }
        write("regions", regions.toStream()) { $0 }
        write("summary", summary.toStream()) { $0 }

        let clicks = byCustomer("in")
        let grouped = clicks.repartition(partitions: 5).groupByKey()
        let windows = grouped.windowed(by: .hopping(second * 2, advance: second, grace: day))
            .count()
        let sessions = grouped.sessions(by: .inactivity(.milliseconds(300), grace: day)).count()
        let totals = windows.groupBy { key, count -> (String?, Int64?) in
            (String(key.window.start), count)
        }
        .reduce(add: { $0 + $1 }, subtract: { $0 - $1 })
        let start = Int64(properties["test.start"] ?? "") ?? 0
        let firstWindows = orders.join(
            foreign: windows,
            on: { _, customer in Windowed(customer, window: Window(start: start, end: start + 2000))
            }
        ) { _, _, count in count }
        let pairs = clicks.join(stream: byCustomer("other"), window: .within(second, grace: day)) {
            _, a, b in
            "\(a)+\(b)"
        }
        windows.toStream().to(topic("windows", properties))
        write("windows", windows.toStream(), key: windowed)
        write("sessions", sessions.toStream(), key: windowed)
        write("totals", totals.toStream()) { $0 }
        write("first", firstWindows.toStream()) { $0 }
        write("pairs", pairs.groupBy { _, pair in pair }.count().toStream()) { $0 }
        return try builder.build()
    }

    /// Emits the number of records in each window of two seconds, after the window has closed.
    @Sendable static func quiet(_ properties: Properties) throws -> Topology {
        try windowedCount(properties, .tumbling(.seconds(2)), emit: .onWindowClose)
    }

    /// Emits the number of records in each sliding window of one second.
    @Sendable static func sliding(_ properties: Properties) throws -> Topology {
        try windowedCount(properties, .sliding(.seconds(1)), emit: .onUpdate)
    }

    private static func windowedCount(
        _ properties: Properties, _ windows: TimeWindows, emit: EmitStrategy
    )
        throws -> Topology
    {
        let builder = StreamsBuilder()
        builder.stream(.names([topic("in", properties)]), key: .string, value: .string)
            .groupByKey().windowed(by: windows, emit: emit).count(as: "counts")
            .toStream().mapValues { $0?.description }.to(topic("out", properties))
        return try builder.build()
    }

    /// Counts words with a combiner. The store's supplier prints the task's directory and returns the base backend.
    @Sendable static func combinedCount(_ properties: Properties) throws -> Topology {
        let supplier = StoreSupplier("printing") { store in
            emit("supplied \(store.name) \(store.directory, default: "none")")
            return store.base
        }
        let builder = StreamsBuilder(StreamsBuilderOptions(storeType: .custom(supplier)))
        builder.stream(.names([topic("in", properties)]), key: .string, value: .string)
            .flatMapValues { $0?.split(separator: " ").map { String($0) } ?? [] }
            .groupBy { _, word in word }.combining().count(as: "counts")
            .toStream().mapValues { $0?.description }.to(topic("out", properties))
        return try builder.build()
    }

    /// Counts the rows of a table by value. The table is restored from its source topic.
    @Sendable static func sourceTable(_ properties: Properties) throws -> Topology {
        let builder = StreamsBuilder(StreamsBuilderOptions(optimizations: .reuseSourceTopics))
        builder.table(topic("in", properties), key: .string, value: .string, as: "rows")
            .groupBy(named: "values") { key, value -> (String?, String?) in (value, key) }
            .count(as: "counts").toStream().mapValues { $0?.description }.to(
                topic("out", properties))
        return try builder.build()
    }
}
