public import Serialization
public import StreamsCore

extension KStream {
    /// Groups the records by their key. If an upstream operator may have changed the key, an aggregation repartitions
    /// the stream with these serdes. If `named` is set, all aggregations share one repartition topic with that name.
    public func groupByKey(named: String? = nil, key: Serde<Key>? = nil, value: Serde<Value>? = nil)
        -> KGroupedStream<Key, Value>
    {
        KGroupedStream(
            input: continuedStream(
                by: node, serdes: serdes.overridingSerdes(key: key, value: value)),
            name: named)
    }

    /// Groups the records by a new key, through a repartition topic. Records for which `select` returns nil are
    /// dropped.
    @inlinable
    public func groupBy<NewKey>(
        named: String? = nil, key: Serde<NewKey>? = nil, value: Serde<Value>? = nil,
        @OperatorResult<NewKey?> _ select: @escaping @Sendable (Key?, Value?) throws -> NewKey?
    ) -> KGroupedStream<NewKey, Value> {
        selectKey(named: named, select).groupByKey(named: named, key: key, value: value)
    }
}

/// A stream whose records are grouped by key, ready to be aggregated into a table.
///
/// As in Kafka Streams, aggregations without windows drop records that have no key or no value, and count them in the
/// dropped records metric. An aggregate has the timestamp of its latest record. In each method, the `as` parameter
/// configures the store, and the `named` parameter names the processor.
public struct KGroupedStream<Key, Value> {
    let input: KStream<Key, Value>
    let name: String?
    private let repartition = SharedRepartition()

    private var keyed: KeyedAggregation<Key> { KeyedAggregation() }

    fileprivate init(input: KStream<Key, Value>, name: String?) {
        self.input = input
        self.name = name
    }

    /// Counts the records of each key.
    public func count(as materialized: Materialized<Key, Int64>? = nil, named: String? = nil)
        -> KTable<Key, Int64>
    {
        skipNameOfUnnamedCount(materialized)
        return aggregate(keyed, keyed.makeRecordHandler, .counting, as: materialized, named: named)
    }

    /// Combines the values of each key into one value. The first value of a key becomes its initial aggregate.
    public func reduce(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Value> _ combine:
            @escaping @Sendable (_ aggregate: Value, _ value: Value) throws -> Value
    ) -> KTable<Key, Value> {
        reduce(
            keyed, keyed.makeRecordHandler, .reducingValues(combine), as: materialized, named: named
        )
    }

    /// Folds the values of each key into an aggregate. If `add` returns nil, the row is deleted. The type of `initial`
    /// is the type of the aggregate, so write `Int64(0)` or `[String]()` where a literal has another default type.
    ///
    ///     orders.groupByKey().aggregate(from: 0.0) { _, order, total in total + order.price }
    public func aggregate<Aggregate>(
        from initial: @autoclosure @escaping @Sendable () -> Aggregate,
        as materialized: Materialized<Key, Aggregate>? = nil, named: String? = nil,
        @OperatorResult<Aggregate?> _ add:
            @escaping @Sendable (Key, Value, Aggregate) throws -> Aggregate?
    ) -> KTable<Key, Aggregate> {
        let aggregator = Aggregator<Key, Value, Aggregate>.foldingAggregator(from: initial) {
            key, value, aggregate in try value.flatMap { try add(key, $0, aggregate) }
        }
        return aggregate(keyed, keyed.makeRecordHandler, aggregator, as: materialized, named: named)
    }

    /// Groups the records of each key into time windows for a following aggregation.
    ///
    ///     clicks.groupByKey().windowed(by: .tumbling(.seconds(60), grace: .seconds(5))).count()
    public func windowed(by windows: TimeWindows, emit: EmitStrategy = .onUpdate)
        -> TimeWindowedKStream<Key, Value>
    {
        TimeWindowedKStream(group: self, kind: TimeWindowAggregation(windows: windows, emit: emit))
    }

    /// Groups the records of each key into sessions for a following aggregation.
    ///
    ///     clicks.groupByKey().sessions(by: .inactivity(.seconds(1800))).count()
    public func sessions(by windows: SessionWindows, emit: EmitStrategy = .onUpdate)
        -> SessionWindowedKStream<Key, Value>
    {
        SessionWindowedKStream(group: self, kind: SessionAggregation(windows: windows, emit: emit))
    }

    /// Advances the counter for generated names if `materialized` has no name, as Kafka's `count(Materialized)` does.
    fileprivate func skipNameOfUnnamedCount(_ materialized: Materialized<Key, Int64>?) {
        if let materialized, materialized.name == nil { input.graph.storeName("") }
    }

    fileprivate func reduce<ResultKey>(
        _ kind: some AggregationKind<Key, ResultKey>,
        _ handler: @escaping AggregationHandlerFactory<Key, Value, ResultKey, Value>,
        _ aggregator: Aggregator<Key, Value, Value>, as materialized: Materialized<Key, Value>?,
        named: String?
    ) -> KTable<ResultKey, Value> {
        var materialized = materialized ?? Materialized()
        materialized.valueSerde = materialized.valueSerde ?? input.serdes.value
        return aggregate(
            kind, handler, aggregator, as: materialized, named: named,
            prefix: "KSTREAM-REDUCE-")
    }

    fileprivate func aggregate<ResultKey, Aggregate>(
        _ kind: some AggregationKind<Key, ResultKey>,
        _ handler: @escaping AggregationHandlerFactory<Key, Value, ResultKey, Aggregate>,
        _ aggregator: Aggregator<Key, Value, Aggregate>,
        as materialized: Materialized<Key, Aggregate>?, named: String?,
        prefix: String = "KSTREAM-AGGREGATE-"
    ) -> KTable<ResultKey, Aggregate> {
        let graph = input.graph
        let store = graph.store(
            materialized, inheriting: SerdePair(input.serdes.key), prefix: prefix)
        let processor = graph.name(prefix, given: named)
        let input = repartitionIfNeeded(
            storeName: store.name, through: repartition, isShared: name != nil)
        let output = TableOutput()
        let node = input.addAggregation(
            processor, kind, handler, aggregator, store: store, output: output)
        return KTable(
            aggregatedBy: kind, store: store, output: output, graph: graph, node: node,
            sources: input.sources)
    }

    /// Returns the input stream, repartitioned if an upstream operator may have changed its key.
    func repartitionIfNeeded(storeName: String, through shared: SharedRepartition, isShared: Bool)
        -> KStream<Key, Value>
    {
        guard input.isRekeyed else { return input }
        let topic = Repartition(baseName: name ?? storeName, serdes: input.serdes)
        return input.repartitionedStream(
            through: shared.node(for: topic, isShared: isShared, in: input.graph),
            serdes: input.serdes)
    }
}

/// A grouped stream that is aggregated in time windows. The store uses the stream's keys.
///
/// As in Kafka Streams, the aggregation drops records without a key, and passes a tombstone to its closure as a nil
/// value. Only sliding windows drop tombstones.
public struct TimeWindowedKStream<Key, Value> {
    fileprivate let group: KGroupedStream<Key, Value>
    fileprivate let kind: TimeWindowAggregation<Key>

    /// Counts the records of each key and window.
    public func count(as materialized: Materialized<Key, Int64>? = nil, named: String? = nil)
        -> KTable<Windowed<Key>, Int64>
    {
        if kind.windows.kind != .sliding { group.skipNameOfUnnamedCount(materialized) }
        return group.aggregate(
            kind, kind.makeRecordHandler, .counting, as: materialized, named: named)
    }

    /// Combines the values of each key and window. The first value of a window becomes its initial aggregate. If
    /// `combine` returns nil, the window's row is deleted.
    public func reduce(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Value?> _ combine:
            @escaping @Sendable (_ aggregate: Value, _ value: Value?) throws -> Value?
    ) -> KTable<Windowed<Key>, Value> {
        group.reduce(
            kind, kind.makeRecordHandler, .reducingAggregator(combine), as: materialized,
            named: named)
    }

    /// Folds the values of each key and window. If `add` returns nil, the window's row is deleted.
    public func aggregate<Aggregate>(
        from initial: @autoclosure @escaping @Sendable () -> Aggregate,
        as materialized: Materialized<Key, Aggregate>? = nil, named: String? = nil,
        @OperatorResult<Aggregate?> _ add:
            @escaping @Sendable (Key, Value?, Aggregate) throws -> Aggregate?
    ) -> KTable<Windowed<Key>, Aggregate> {
        group.aggregate(
            kind, kind.makeRecordHandler,
            .foldingAggregator(from: initial, add),
            as: materialized,
            named: named)
    }
}

/// A grouped stream that is aggregated in sessions. When sessions merge, the table deletes the original sessions.
///
/// `toStream()` therefore emits tombstones, even if the input has none. As in Kafka Streams, the aggregation drops
/// records without a key. An input tombstone extends its session, and reaches the closure as a nil value.
public struct SessionWindowedKStream<Key, Value> {
    fileprivate let group: KGroupedStream<Key, Value>
    fileprivate let kind: SessionAggregation<Key>

    /// Counts the records of each session.
    public func count(as materialized: Materialized<Key, Int64>? = nil, named: String? = nil)
        -> KTable<Windowed<Key>, Int64>
    {
        group.skipNameOfUnnamedCount(materialized)
        return group.aggregate(
            kind, kind.makeRecordHandler, .counting, as: materialized, named: named)
    }

    /// Combines the values of each session. `combine` also merges sessions. If it returns nil, the session is deleted.
    public func reduce(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Value?> _ combine:
            @escaping @Sendable (_ aggregate: Value, _ value: Value?) throws -> Value?
    ) -> KTable<Windowed<Key>, Value> {
        group.reduce(
            kind, kind.makeRecordHandler, .reducingAggregator(combine), as: materialized,
            named: named)
    }

    /// Aggregates the values of each session. For each record, `merge` first combines the initial value with the
    /// aggregates of the sessions that the record joins, and `add` then adds the record's value. If `add` returns nil,
    /// the session is deleted.
    public func aggregate<Aggregate>(
        from initial: @autoclosure @escaping @Sendable () -> Aggregate,
        as materialized: Materialized<Key, Aggregate>? = nil, named: String? = nil,
        @OperatorResult<Aggregate?> _ add:
            @escaping @Sendable (Key, Value?, Aggregate) throws -> Aggregate?,
        @OperatorResult<Aggregate> merge:
            @escaping @Sendable (Key, Aggregate, Aggregate) throws -> Aggregate
    ) -> KTable<Windowed<Key>, Aggregate> {
        var aggregator = Aggregator.foldingAggregator(from: initial, add)
        aggregator.merge = merge
        return group.aggregate(
            kind, kind.makeRecordHandler, aggregator, as: materialized, named: named)
    }
}

extension KStream {
    func addAggregation<ResultKey, Aggregate>(
        _ name: String, _ kind: some AggregationKind<Key, ResultKey>,
        _ handler: @escaping AggregationHandlerFactory<Key, Value, ResultKey, Aggregate>,
        _ aggregator: Aggregator<Key, Value, Aggregate>, store: StoreSpec<Key, Aggregate>,
        output: TableOutput
    ) -> GraphNode {
        let next = graph.add(name, after: [node]) { topology, node in
            try topology.addOperator(
                name, parents: node.parentNames, stores: [kind.storeDefinition(store)]
            ) {
                [sendsOld = output.sendsOldValues] context in
                try handler(aggregator, store, context, sendsOld)
            }
        }
        next.grace = kind.grace
        next.isOutputVersioned = store.history != nil
        return next
    }
}

extension KTable {
    /// Creates the table of an aggregation, which always has a store.
    init<StoreKey>(
        aggregatedBy kind: some AggregationKind<StoreKey, Key>, store: StoreSpec<StoreKey, Value>,
        output: TableOutput, graph: LogicalGraph, node: GraphNode, sources: [String]
    ) {
        self.init(
            graph: graph, node: node,
            serdes: SerdePair(store.serdes.key.map(kind.resultKeySerde), store.serdes.value),
            sources: sources, storeName: store.settings.name, output: output,
            view: { kind.makeTableView(store) }, provideOldValues: { _ in true })
    }
}
