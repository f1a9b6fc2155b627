import Serialization
public import StreamsCore

/// A table that changes over time. Each update replaces or deletes the row of one key.
///
/// Closures receive only rows that exist, and a closure that returns nil deletes the row. If the `as` parameter names a
/// store, that store keeps an operator's result. Otherwise, each lookup by a join recomputes the result.
public struct KTable<Key, Value> {
    let graph: LogicalGraph
    let node: GraphNode
    let serdes: SerdePair<Key, Value>
    /// The names of the source nodes from which this table receives updates.
    let sources: [String]
    /// The name under which the table's store can be queried, or nil if the table has no queryable store.
    public let storeName: String?
    let output: TableOutput
    /// Returns the view through which joins look up rows. Calling it gives a store to each source table of the view.
    let view: () -> TableView<Key, Value>
    /// Makes upstream operators supply old values. Returns false if they would need a new store and `force` is false.
    let provideOldValues: (_ force: Bool) -> Bool

    /// Makes updates include the row's old value. Returns false if a new store would be needed and `force` is false.
    @discardableResult
    func enableOldValues(force: Bool = true) -> Bool {
        if !output.sendsOldValues { output.sendsOldValues = provideOldValues(force) }
        return output.sendsOldValues
    }

    /// Keeps the rows for which `isIncluded` returns true. An update that the predicate rejects deletes the row.
    public func filter(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Bool> _ isIncluded: @escaping @Sendable (Key, Value) throws -> Bool
    ) -> KTable {
        let table = addDerivedTable(
            "KTABLE-FILTER-", as: materialized, named: named, serdes: serdes,
            skipsEmptyUpdates: true
        ) { _ in { key, value in try value.flatMap { try isIncluded(key, $0) ? $0 : nil } } }
        // With old values, the filter can avoid forwarding a deletion for a row that it never emitted.
        table.output.sendsOldValues = enableOldValues(force: false)
        return table
    }

    /// Removes the rows for which `isExcluded` returns true.
    public func filterNot(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Bool> _ isExcluded: @escaping @Sendable (Key, Value) throws -> Bool
    ) -> KTable {
        filter(as: materialized, named: named) { try !isExcluded($0, $1) }
    }

    /// Replaces the value of each row.
    public func mapValues<NewValue>(
        as materialized: Materialized<Key, NewValue>? = nil, named: String? = nil,
        @OperatorResult<NewValue?> _ transform: @escaping @Sendable (Value) throws -> NewValue?
    ) -> KTable<Key, NewValue> {
        mapValuesWithKey(as: materialized, named: named) { try transform($1) }
    }

    /// Replaces the value of each row with a function of its key and value.
    public func mapValuesWithKey<NewValue>(
        as materialized: Materialized<Key, NewValue>? = nil, named: String? = nil,
        @OperatorResult<NewValue?> _ transform: @escaping @Sendable (Key, Value) throws -> NewValue?
    ) -> KTable<Key, NewValue> {
        addDerivedTable(
            "KTABLE-MAPVALUES-", as: materialized, named: named, serdes: SerdePair(serdes.key)
        ) {
            _ in
            { key, value in try value.flatMap { try transform(key, $0) } }
        }
    }

    /// Replaces values with a function that can use stores. Each task calls `make` to create the function, which also
    /// receives deletions. Name the store with `as` if the function has side effects. Without a store, the function
    /// also runs for old values and for the lookups of joins.
    public func transformValues<NewValue>(
        stores: [any AnyStoreDefinition] = [], as materialized: Materialized<Key, NewValue>? = nil,
        named: String? = nil,
        _ make: @escaping @Sendable (ProcessingContext) throws -> (Key, Value?) throws -> NewValue?
    ) -> KTable<Key, NewValue> {
        addDerivedTable(
            Self.transformPrefix, as: materialized, named: named, serdes: SerdePair(serdes.key),
            stores: stores, make)
    }

    /// Returns the stream of the table's updates, in which a deletion is a tombstone.
    public func toStream(named: String? = nil) -> KStream<Key, Value> {
        let name = graph.name("KTABLE-TOSTREAM-", given: named)
        let next = graph.add(name, after: [node]) { topology, node in
            try topology.addOperator(name, parents: node.parentNames) {
                (context: ProcessorContext<Key, Value>) in
                { (record: StreamRecord<Key, Change<Value>>) in
                    try context.forward(record.withValue(record.value?.new))
                }
            }
        }
        return KStream(graph: graph, node: next, serdes: serdes, sources: sources, isRekeyed: false)
    }

    private static var transformPrefix: String { "KTABLE-TRANSFORMVALUES-" }

    private func addDerivedTable<NewValue>(
        _ prefix: String, as materialized: Materialized<Key, NewValue>?, named: String?,
        serdes: SerdePair<Key, NewValue>, stores: [any AnyStoreDefinition] = [],
        skipsEmptyUpdates: Bool = false,
        _ make: @escaping DerivedTable<Key, Value, NewValue>.Factory
    ) -> KTable<Key, NewValue> {
        // As in Kafka, an unnamed `Materialized` creates no store, but uses up a name except in `transformValues`.
        if let materialized, materialized.name == nil, prefix != Self.transformPrefix {
            graph.storeName(prefix)
        }
        let store = materialized?.name.map { _ in
            graph.store(materialized, inheriting: serdes, prefix: prefix)
        }
        let name = graph.name(prefix, given: named)
        let derived = DerivedTable(store: store, make: make)
        let output = TableOutput()
        let next = graph.add(name, after: [node]) { [input = node] topology, node in
            let owned = try store.map { [try $0.tableDefinition()] } ?? []
            let sendsOld = output.sendsOldValues
            // A versioned table must forward every deletion, because its store records each deletion as a version.
            let skipsEmpty = skipsEmptyUpdates && sendsOld && !input.isVersioned
            try topology.addOperator(name, parents: node.parentNames, stores: owned + stores) {
                try derived.makeRecordHandler(
                    $0, sendsOldValues: sendsOld, skipsEmptyUpdates: skipsEmpty)
            }
        }
        next.isOutputVersioned = materialized.map { $0.history != nil }
        return KTable<Key, NewValue>(
            graph: graph, node: next,
            serdes: serdes.overridingSerdes(
                key: materialized?.keySerde, value: materialized?.valueSerde),
            sources: sources, storeName: store?.name, output: output,
            view: {
                store.map { .store($0.name, history: $0.history) }
                    ?? derived.makeTableView(over: view(), stores: stores.map(\.name))
            },
            provideOldValues: { store != nil || enableOldValues(force: $0) })
    }
}

/// The output settings of a table's processor. Downstream operators can change them until the topology is built.
final class TableOutput {
    var sendsOldValues = false
}

/// A table that is built from a stream of records (Kafka's `KTableSource`). The table has a store only if the store is
/// named or an operator needs it.
final class SourceTable<Key, Value> {
    private(set) var isMaterialized: Bool
    private let store: StoreSpec<Key, Value>
    private let output = TableOutput()

    init(_ store: StoreSpec<Key, Value>) {
        self.store = store
        isMaterialized = store.settings.name != nil
    }

    func makeTable(
        graph: LogicalGraph, node: GraphNode, serdes: SerdePair<Key, Value>, sources: [String]
    )
        -> KTable<Key, Value>
    {
        node.isOutputVersioned = store.history != nil
        return KTable(
            graph: graph, node: node, serdes: serdes, sources: sources,
            storeName: store.settings.name, output: output,
            view: { [self] in
                isMaterialized = true
                return .store(store.name, history: store.history)
            },
            provideOldValues: { [self] force in
                isMaterialized = isMaterialized || force
                return isMaterialized
            })
    }

    func write(_ name: String, parents: [String], to topology: inout Topology) throws {
        let (store, sendsOld) = (isMaterialized ? store : nil, output.sendsOldValues)
        let stores = try store.map { [try $0.tableDefinition()] } ?? []
        try topology.addOperator(name, parents: parents, stores: stores) {
            (context: ProcessorContext<Key, Change<Value>>) -> RecordHandler<Key, Value> in
            let table = try store.map {
                try TableStore($0, context: context, sendsOldValues: sendsOld)
            }
            return { record in
                guard let key = record.key else { return context.dropForMissingKey() }
                guard let table else {
                    return try context.forward(record.withValue(Change(new: record.value)))
                }
                let change = Change(
                    new: record.value, old: sendsOld ? try table.get(key)?.value : nil)
                try table.put(key, change, at: record.timestamp, headers: record.headers)
            }
        }
    }
}
