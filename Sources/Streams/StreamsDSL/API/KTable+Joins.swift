import StreamsCore

// The result of a join has the later timestamp of its two rows. Out-of-order updates of a versioned table do not
// change the result (KIP-914).
extension KTable {
    /// Joins the rows that have the same key in both tables. The tables must have the same partition count.
    public func join<Other, Result>(
        _ other: KTable<Key, Other>, as materialized: Materialized<Key, Result>? = nil,
        named: String? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key, Value, Other) throws -> Result?
    ) -> KTable<Key, Result> {
        joinTable(other, .inner, as: materialized, named: named) { key, left, right in
            guard let left, let right else { return nil }
            return try joiner(key, left, right)
        }
    }

    /// Joins each row of this table with the row of its key in `other`, or with nil if no row matches.
    public func leftJoin<Other, Result>(
        _ other: KTable<Key, Other>, as materialized: Materialized<Key, Result>? = nil,
        named: String? = nil,
        @OperatorResult<Result?> _ joiner:
            @escaping @Sendable (Key, Value, Other?) throws -> Result?
    ) -> KTable<Key, Result> {
        joinTable(other, .left, as: materialized, named: named) { key, left, right in
            try left.flatMap { try joiner(key, $0, right) }
        }
    }

    /// Performs an outer join, which produces a row for each key that is in either table.
    public func outerJoin<Other, Result>(
        _ other: KTable<Key, Other>, as materialized: Materialized<Key, Result>? = nil,
        named: String? = nil,
        @OperatorResult<Result?> _ joiner:
            @escaping @Sendable (Key, Value?, Other?) throws -> Result?
    ) -> KTable<Key, Result> {
        joinTable(other, .outer, as: materialized, named: named, joiner)
    }

    private func joinTable<Other, Result>(
        _ other: KTable<Key, Other>, _ type: JoinType, as materialized: Materialized<Key, Result>?,
        named: String?, _ joiner: @escaping @Sendable (Key, Value?, Other?) throws -> Result?
    ) -> KTable<Key, Result> {
        let store = materialized.map {
            graph.store($0, inheriting: SerdePair(serdes.key), prefix: "KTABLE-MERGE-")
        }
        let name = graph.name("KTABLE-MERGE-", given: named)
        let leftName = graph.name("KTABLE-JOINTHIS-", given: named, suffix: "-join-this")
        let rightName = graph.name("KTABLE-JOINOTHER-", given: named, suffix: "-join-other")
        graph.copartition(sources + other.sources)
        if type != .inner { enableOldValues() }
        if type == .outer { other.enableOldValues() }
        let left = TableJoinSide<Key, Value, Other, Result>(
            other: other.view(), requiresThis: type != .outer, requiresOther: type == .inner,
            joiner: joiner)
        let right = TableJoinSide<Key, Other, Value, Result>(
            other: view(), requiresThis: type == .inner, requiresOther: type != .outer
        ) { try joiner($0, $2, $1) }
        let output = TableOutput()
        let next = graph.add(name, after: [node, other.node]) {
            [leftInput = node, rightInput = other.node] topology, _ in
            let sendsOld = output.sendsOldValues
            try left.write(leftName, after: leftInput, sendsOldValues: sendsOld, to: &topology)
            try right.write(rightName, after: rightInput, sendsOldValues: sendsOld, to: &topology)
            let stores = try store.map { [try $0.tableDefinition()] } ?? []
            try topology.addOperator(name, parents: [leftName, rightName], stores: stores) {
                (context: ProcessorContext<Key, Change<Result>>) -> RecordHandler<
                    Key, Change<Result>
                > in
                guard let store else { return context.forward(_:) }
                let table = try TableStore(store, context: context, sendsOldValues: sendsOld)
                return { record in
                    guard let key = record.key, let change = record.value else { return }
                    try table.put(key, change, at: record.timestamp, headers: record.headers)
                }
            }
        }
        next.isOutputVersioned = store?.history != nil
        return KTable<Key, Result>(
            graph: graph, node: next, serdes: store?.serdes ?? SerdePair(serdes.key),
            sources: sources + other.sources, storeName: store?.name, output: output,
            view: {
                store.map { .store($0.name, history: $0.history) }
                    ?? left.makeTableView(this: right.other)
            },
            provideOldValues: { _ in enableOldValues() && other.enableOldValues() })
    }
}

extension TableJoinSide {
    fileprivate func write(
        _ name: String, after input: GraphNode, sendsOldValues: Bool, to topology: inout Topology
    ) throws {
        try topology.addOperator(name, parents: [input.name], reading: other.stores) {
            [isVersioned = input.isVersioned] context in
            try makeRecordHandler(context, isVersioned: isVersioned, sendsOldValues: sendsOldValues)
        }
    }
}
