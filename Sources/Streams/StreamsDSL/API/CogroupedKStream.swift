import Serialization
public import StreamsCore

extension KGroupedStream {
    /// Starts an aggregation of several streams into one table and one store (KIP-150).
    ///
    ///     let customers = carts.cogroup(from: Customer()) { _, cart, customer in customer.adding(cart) }
    ///         .cogroup(purchases) { _, purchase, customer in customer.adding(purchase) }
    ///         .aggregate(as: "customers")
    ///
    /// The value is optional because tumbling, hopping, unlimited and session windows pass tombstones to `add`, as in
    /// Kafka Streams. The other aggregations drop tombstones. If `add` returns nil, the row is deleted.
    public func cogroup<Aggregate>(
        from initial: @autoclosure @escaping @Sendable () -> Aggregate,
        @OperatorResult<Aggregate?> _ add:
            @escaping @Sendable (Key, Value?, Aggregate) throws -> Aggregate?
    ) -> CogroupedKStream<Key, Aggregate> {
        CogroupedKStream(
            graph: input.graph, keySerde: input.serdes.key, initial: initial, members: []
        )
        .cogroup(self, add)
    }
}

/// A set of grouped streams that are aggregated into one table. Each stream has its own aggregator function.
public struct CogroupedKStream<Key, Aggregate> {
    fileprivate let graph: LogicalGraph
    fileprivate let keySerde: Serde<Key>?
    fileprivate let initial: @Sendable () -> Aggregate
    fileprivate var members: [any CogroupMember<Key, Aggregate>]

    /// Adds another grouped stream to the cogroup, with the function that adds its values to the aggregate.
    public func cogroup<Value>(
        _ group: KGroupedStream<Key, Value>,
        @OperatorResult<Aggregate?> _ add:
            @escaping @Sendable (Key, Value?, Aggregate) throws -> Aggregate?
    ) -> Self {
        var copy = self
        copy.members.append(
            CogroupedInput(group: group, aggregator: .foldingAggregator(from: initial, add)))
        return copy
    }

    /// Aggregates the streams by key.
    public func aggregate(
        as materialized: Materialized<Key, Aggregate>? = nil, named: String? = nil
    )
        -> KTable<Key, Aggregate>
    {
        addCogroupAggregation(KeyedAggregation(), as: materialized, named: named, merge: nil)
    }

    /// Aggregates the streams by key and time window.
    public func aggregateWindows(
        _ windows: TimeWindows, as materialized: Materialized<Key, Aggregate>? = nil,
        named: String? = nil
    ) -> KTable<Windowed<Key>, Aggregate> {
        addCogroupAggregation(
            TimeWindowAggregation(windows: windows, emit: .onUpdate), as: materialized,
            named: named,
            merge: nil)
    }

    /// Aggregates the streams by key and session. `merge` combines the aggregates of two sessions.
    public func aggregateSessions(
        _ windows: SessionWindows, as materialized: Materialized<Key, Aggregate>? = nil,
        named: String? = nil,
        @OperatorResult<Aggregate> merge:
            @escaping @Sendable (Key, Aggregate, Aggregate) throws -> Aggregate
    ) -> KTable<Windowed<Key>, Aggregate> {
        addCogroupAggregation(
            SessionAggregation(windows: windows, emit: .onUpdate), as: materialized, named: named,
            merge: merge)
    }

    private func addCogroupAggregation<ResultKey>(
        _ kind: some AggregationKind<Key, ResultKey>,
        as materialized: Materialized<Key, Aggregate>?,
        named: String?, merge: (@Sendable (Key, Aggregate, Aggregate) throws -> Aggregate)?
    ) -> KTable<ResultKey, Aggregate> {
        let prefix = "COGROUPKSTREAM-AGGREGATE-"
        let store = graph.store(materialized, inheriting: SerdePair(keySerde), prefix: prefix)
        let output = TableOutput()
        let inputs = members.map {
            $0.prepareAggregation(kind, store: store, output: output, merge: merge)
        }
        let sources = inputs.flatMap(\.sources)
        graph.copartition(sources)
        let aggregations = inputs.enumerated().map { index, input in
            input.add(graph.name(prefix, given: named, suffix: "-cogroup-agg-\(index)"))
        }
        let name = graph.name("COGROUPKSTREAM-MERGE-", given: named, suffix: "-cogroup-merge")
        let node = graph.add(name, after: aggregations) { topology, node in
            try topology.addPassThrough(
                name, parents: node.parentNames, of: StreamRecord<ResultKey, Change<Aggregate>>.self
            )
        }
        return KTable(
            aggregatedBy: kind, store: store, output: output, graph: graph, node: node,
            sources: sources)
    }
}

/// The type-erased interface of one input stream of a cogroup, which hides the stream's value type.
private protocol CogroupMember<Key, Aggregate> {
    associatedtype Key
    associatedtype Aggregate

    /// Repartitions the stream if needed. Returns its source names, and a function that adds the aggregation processor.
    func prepareAggregation<ResultKey>(
        _ kind: some AggregationKind<Key, ResultKey>, store: StoreSpec<Key, Aggregate>,
        output: TableOutput, merge: (@Sendable (Key, Aggregate, Aggregate) throws -> Aggregate)?
    ) -> (sources: [String], add: (String) -> GraphNode)
}

private struct CogroupedInput<Key, Value, Aggregate>: CogroupMember {
    let group: KGroupedStream<Key, Value>
    let aggregator: Aggregator<Key, Value, Aggregate>
    let repartition = SharedRepartition()

    func prepareAggregation<ResultKey>(
        _ kind: some AggregationKind<Key, ResultKey>, store: StoreSpec<Key, Aggregate>,
        output: TableOutput, merge: (@Sendable (Key, Aggregate, Aggregate) throws -> Aggregate)?
    ) -> (sources: [String], add: (String) -> GraphNode) {
        let input = group.repartitionIfNeeded(
            storeName: store.name, through: repartition, isShared: true)
        var aggregator = aggregator
        if let merge { aggregator.merge = merge }
        return (
            input.sources,
            {
                input.addAggregation(
                    $0, kind, kind.makeRecordHandler, aggregator, store: store, output: output)
            }
        )
    }
}
