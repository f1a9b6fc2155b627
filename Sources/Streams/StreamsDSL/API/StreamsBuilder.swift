public import Serialization
public import StreamsCore

/// The entry point of the DSL. The builder collects operators and turns them into a `Topology`.
///
///     let builder = StreamsBuilder()
///     builder.stream("lines", key: .string, value: .string)
///         .flatMapValues { $0?.split(separator: " ").map(String.init) ?? [] }
///         .groupBy { _, word in word }
///         .count(as: "counts")
///         .toStream()
///         .to("word-counts")
///     let topology = try builder.build()
///
/// A serde that is not passed to an operator is inherited from its input, or else is the `DefaultSerdeProviding` serde
/// of its type. Operators never throw. ``build()`` throws the first error.
///
/// The same calls in the same order give the same processor, store and topic names as in Kafka Streams. Generated
/// names contain a counter, so name all stores and repartition topics of a topology that will change.
/// ``StreamsBuilderOptions/requiresExplicitNames`` enforces this rule.
public final class StreamsBuilder {
    private let graph: LogicalGraph

    /// Creates a builder that has no operators yet.
    public init(_ options: StreamsBuilderOptions = StreamsBuilderOptions()) {
        graph = LogicalGraph(options: options)
    }

    /// Reads topics as a stream. An `offsetReset` or a `timestampExtractor` that is nil defaults to the application's
    /// setting. Streams that read the same topics share the first stream's source and serdes.
    public func stream<Key, Value>(
        _ topics: SourceTopics, key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        named: String? = nil, offsetReset: SourceOffsetReset? = nil,
        timestampExtractor: TimestampExtractor<Key, Value>? = nil
    ) -> KStream<Key, Value> {
        let name = graph.name("KSTREAM-SOURCE-", given: named)
        let serdes = SerdePair(key, value)
        let node = graph.add(name, after: [graph.root]) { topology, _ in
            let (key, value) = try serdes.requireSerde(by: "Source \(name)")
            try topology.addSource(
                name, topics: topics, key: key, value: value, offsetReset: offsetReset,
                timestampExtractor: timestampExtractor)
        }
        node.role = .source(topics, offsetReset)
        return KStream(graph: graph, node: node, serdes: serdes, sources: [name], isRekeyed: false)
    }

    /// Reads a topic as a table. A record replaces the row of its key, and a tombstone deletes the row. Records without
    /// a key are dropped. The table has a store only if the store is named or a downstream operator needs a store.
    public func table<Key, Value>(
        _ topic: String, key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        offsetReset: SourceOffsetReset? = nil,
        timestampExtractor: TimestampExtractor<Key, Value>? = nil
    ) -> KTable<Key, Value> {
        let store = graph.store(
            materialized, inheriting: SerdePair(key, value), prefix: topic + "-")
        let serdes = store.serdes.overridingSerdes(key: key, value: value)
        let source = graph.name("KSTREAM-SOURCE-", given: named, suffix: "-source")
        let name = graph.name("KTABLE-SOURCE-", given: named)
        let table = SourceTable(store)
        let node = graph.add(name, after: [graph.root]) { topology, _ in
            let (key, value) = try serdes.requireSerde(by: "Source \(source)")
            try topology.addSource(
                source, topics: [topic], key: key, value: value, offsetReset: offsetReset,
                timestampExtractor: timestampExtractor)
            try table.write(name, parents: [source], to: &topology)
            if table.isMaterialized, store.options.optimizations.contains(.reuseSourceTopics) {
                try topology.useSourceTopic(topic, asChangelogOf: store.name)
            }
        }
        return table.makeTable(graph: graph, node: node, serdes: serdes, sources: [source])
    }

    /// Reads all partitions of a topic into a table on every instance. Joins with the table need no repartitioning.
    public func globalTable<Key, Value>(
        _ topic: String, key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        timestampExtractor: TimestampExtractor<Key, Value>? = nil
    ) -> GlobalKTable<Key, Value> {
        var store = graph.store(
            materialized, inheriting: SerdePair(key, value), prefix: topic + "-")
        graph.require(store.history == nil, "The global table \(topic) cannot be versioned.")
        store.settings.changelog = .disabled
        let serdes = store.serdes.overridingSerdes(key: key, value: value)
        let names = globalNodeNames(named)
        graph.add(names.processor, after: [graph.root]) { [store] topology, _ in
            let (key, value) = try serdes.requireSerde(by: "Source \(names.source)")
            try topology.addGlobalStore(
                store.tableDefinition(), names: names, topic: topic, key: key, value: value,
                timestampExtractor: timestampExtractor
            ) { context in
                let rows: KeyValueStore<Key, Value> = try context.store(named: store.name)
                return ClosureProcessor<Key, Value> { record in
                    guard let key = record.key else { return context.dropForMissingKey() }
                    try rows.put(key, record.value, timestamp: record.timestamp)
                }
            }
        }
        return GlobalKTable(storeName: store.name)
    }

    /// Adds a global store, which holds all partitions of `topic` on every instance. Only the processor that `make`
    /// returns can write to the store. All other processors can read the store.
    public func addGlobalStore<P: Processor>(
        _ store: any AnyStoreDefinition, topic: String, key: Serde<P.Key>? = nil,
        value: Serde<P.Value>? = nil, named: String? = nil,
        _ make: @escaping @Sendable (ProcessorContext<Never, Never>) throws -> P
    ) {
        let names = globalNodeNames(named)
        graph.add(names.processor, after: [graph.root]) { topology, _ in
            let (key, value) = try SerdePair(key, value).requireSerde(by: "Source \(names.source)")
            try topology.addGlobalStore(
                store, names: names, topic: topic, key: key, value: value, make)
        }
    }

    /// Returns the topology. No operator may be added afterwards.
    ///
    /// - Throws: A `TopologyError` for the first problem, such as a missing serde, a duplicate name or an invalid
    /// window.
    public func build() throws(TopologyError) -> Topology {
        do {
            return try graph.build()
        } catch {
            throw error as? TopologyError ?? TopologyError(String(describing: error))
        }
    }

    private func globalNodeNames(_ named: String?) -> (source: String, processor: String) {
        (
            graph.name("KSTREAM-SOURCE-", given: named, suffix: "-source"),
            graph.name("KTABLE-SOURCE-", given: named)
        )
    }
}

/// A table of which every instance has a complete copy. The table is loaded before processing starts.
public struct GlobalKTable<Key, Value>: Sendable {
    /// The name of the table's `KeyValueStore`.
    public let storeName: String
}

extension LogicalGraph {
    /// Applies the defaults to the settings of a store. A store without a name gets a generated name.
    func store<Key, Value>(
        _ settings: Materialized<Key, Value>?, inheriting serdes: SerdePair<Key, Value>,
        prefix: String
    ) -> StoreSpec<Key, Value> {
        StoreSpec(settings, inheriting: serdes, options: options, generatedName: storeName(prefix))
    }
}
