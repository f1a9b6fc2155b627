import Serialization
import StreamsCore

extension KGroupedStream {
    /// Combines the records of each key in memory before they are repartitioned. Kafka Streams has no such operator.
    ///
    ///     words.groupBy { _, word in word }.combining().count(as: "counts")
    ///
    /// Each task sends one partial result per key instead of every record, which saves work if keys repeat. A task
    /// sends its partial results before each commit, so the processing guarantee does not change. The stream must need
    /// repartitioning, or else `build()` throws.
    ///
    /// - Parameter maxBytes: The estimated memory at which a task sends its partial results early. The limit applies
    ///   to each aggregation in each task, and must not be negative.
    public func combining(maxBytes: Int = 4 << 20) -> CombinedKGroupedStream<Key, Value> {
        CombinedKGroupedStream(input: input, maxBytes: maxBytes)
    }
}

/// A grouped stream whose aggregations send partial results through the repartition topic.
///
/// The table has the same final rows and timestamps as without ``KGroupedStream/combining(maxBytes:)``. It has fewer
/// intermediate updates, which arrive up to one commit interval later and have no headers. The repartition topic is
/// `<store name>-combined-repartition`, so a Java application cannot take over its unprocessed records.
public struct CombinedKGroupedStream<Key, Value> {
    fileprivate let input: KStream<Key, Value>
    fileprivate let maxBytes: Int

    /// Counts the records of each key. `as` configures the store, and `named` names the processor.
    public func count(as materialized: Materialized<Key, Int64>? = nil, named: String? = nil)
        -> KTable<Key, Int64>
    {
        aggregate(
            PartialAggregator(initial: { _ in 1 }, combine: { $0 &+ $1 }, fixedSize: 8),
            serde: .int64, prefix: "KSTREAM-AGGREGATE-", as: materialized, named: named)
    }

    /// Combines the values of each key into one value. `as` configures the store, and `named` names the processor.
    ///
    /// `combine` must be associative, like a sum or a maximum, because its second argument can be a partial result.
    /// It need not be commutative: the values from one input partition keep their order.
    public func reduce(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Value> _ combine:
            @escaping @Sendable (_ aggregate: Value, _ value: Value) throws -> Value
    ) -> KTable<Key, Value> {
        aggregate(
            PartialAggregator(initial: { $0 }, combine: combine, fixedSize: nil),
            serde: input.serdes.value, prefix: "KSTREAM-REDUCE-", as: materialized, named: named)
    }

    private func aggregate<Partial>(
        _ aggregator: PartialAggregator<Value, Partial>, serde: Serde<Partial>?, prefix: String,
        as materialized: Materialized<Key, Partial>?, named: String?
    ) -> KTable<Key, Partial> {
        let graph = input.graph
        let serdes = SerdePair(input.serdes.key, serde)
        let store = graph.store(materialized, inheriting: serdes, prefix: prefix)
        let processor = graph.name(prefix, given: named)
        let combiner = graph.name("KSTREAM-COMBINE-", given: named, suffix: "-combine")
        graph.require(
            input.isRekeyed,
            "The input of store \(store.name) is not repartitioned, so combining has no effect. Remove combining()."
        )
        graph.require(maxBytes >= 0, "The memory limit of \(combiner) is negative.")
        // The topic has its own name, so that no topology can mistake partial results for input records.
        let topic = Repartition(
            baseName: store.name + "-combined-repartition", serdes: serdes, isExplicit: true)
        let combined = graph.add(combiner, after: [input.node], traits: .changesValue) {
            [maxBytes, name = topic.baseName] topology, node in
            let serdes = try serdes.requireSerde(by: "Topic \(name)")
            try topology.addOperator(combiner, parents: node.parentNames) { context in
                Combiner(
                    aggregator, maxBytes: maxBytes, topic: name, serdes: serdes, context: context
                )
                .process
            }
        }
        let partials = input.continuedStream(by: combined, serdes: serdes)
            .repartitionedStream(through: topic.makeNode(in: graph), serdes: serdes)
        let (kind, output) = (KeyedAggregation<Key>(), TableOutput())
        let node = partials.addAggregation(
            processor, kind, kind.makeRecordHandler, .reducingValues(aggregator.combine),
            store: store, output: output)
        return KTable(
            aggregatedBy: kind, store: store, output: output, graph: graph, node: node,
            sources: partials.sources)
    }
}
