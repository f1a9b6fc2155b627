import Model
public import Serialization
import StreamsCore

// All joins drop tombstones. Inner joins also drop records without a key, whereas left and outer joins emit them
// without a match (KIP-962). A joiner that returns nil produces a tombstone.
extension KStream {
    // MARK: Stream-stream joins

    /// Joins the records of two streams that have the same key and lie within `window` of each other. A result has
    /// the later of the two timestamps.
    ///
    ///     orders.join(stream: payments, window: .within(.seconds(300))) { _, order, payment in
    ///         Receipt(order, payment)
    ///     }
    public func join<Other, Result>(
        stream other: KStream<Key, Other>, window: JoinWindow,
        with settings: StreamJoined<Key, Value, Other> = StreamJoined(),
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key, Value, Other) throws -> Result?
    ) -> KStream<Key, Result> {
        joinStream(other, .inner, window, settings) { key, left, right in
            guard let key, let left, let right else { return nil }
            return try joiner(key, left, right)
        }
    }

    /// Joins two streams. A record of this stream that has no match is emitted when its join window closes.
    public func leftJoin<Other, Result>(
        stream other: KStream<Key, Other>, window: JoinWindow,
        with settings: StreamJoined<Key, Value, Other> = StreamJoined(),
        @OperatorResult<Result?> _ joiner:
            @escaping @Sendable (Key?, Value, Other?) throws -> Result?
    ) -> KStream<Key, Result> {
        joinStream(other, .left, window, settings) { key, left, right in
            try left.flatMap { try joiner(key, $0, right) }
        }
    }

    /// Joins two streams. A record of either stream that has no match is emitted when its join window closes.
    public func outerJoin<Other, Result>(
        stream other: KStream<Key, Other>, window: JoinWindow,
        with settings: StreamJoined<Key, Value, Other> = StreamJoined(),
        @OperatorResult<Result?> _ joiner:
            @escaping @Sendable (Key?, Value?, Other?) throws -> Result?
    ) -> KStream<Key, Result> {
        joinStream(other, .outer, window, settings, joiner)
    }

    // MARK: Stream-table joins

    /// Joins each record with the table row that has the same key, and drops the records without a matching row. If the
    /// table is versioned, the join uses the row that was valid at the record's timestamp.
    ///
    /// `grace` delays and orders the stream's records, so that the join sees late table updates (KIP-923). The table
    /// must then be versioned, with a history retention of at least `grace`. The serdes apply to this stream.
    public func join<Row, Result>(
        table: KTable<Key, Row>, grace: Duration? = nil, named: String? = nil,
        key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key, Value, Row) throws -> Result?
    ) -> KStream<Key, Result> {
        partitionedForJoin(named: named, serdes: serdes.overridingSerdes(key: key, value: value))
            .joinTable(table, isLeftJoin: false, grace: grace, named: named) { key, value, row in
                guard let key, let row else { return nil }
                return try joiner(key, value, row)
            }
    }

    /// Joins each record with the table row that has the same key, or with nil if no row matches.
    public func leftJoin<Row, Result>(
        table: KTable<Key, Row>, grace: Duration? = nil, named: String? = nil,
        key: Serde<Key>? = nil, value: Serde<Value>? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key?, Value, Row?) throws -> Result?
    ) -> KStream<Key, Result> {
        partitionedForJoin(named: named, serdes: serdes.overridingSerdes(key: key, value: value))
            .joinTable(table, isLeftJoin: true, grace: grace, named: named, joiner)
    }

    /// Joins each record with the row of a global table that `tableKey` selects, and drops the records without a
    /// matching row. The stream is not repartitioned.
    public func join<TableKey, Row, Result>(
        global table: GlobalKTable<TableKey, Row>,
        @OperatorResult<TableKey?> on tableKey:
            @escaping @Sendable (Key?, Value) throws -> TableKey?, named: String? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key?, Value, Row) throws -> Result?
    ) -> KStream<Key, Result> {
        joinGlobal(table, isLeftJoin: false, on: tableKey, named: named) { key, value, row in
            try row.flatMap { try joiner(key, value, $0) }
        }
    }

    /// Joins each record with the row of a global table that `tableKey` selects, or with nil if no row matches.
    public func leftJoin<TableKey, Row, Result>(
        global table: GlobalKTable<TableKey, Row>,
        @OperatorResult<TableKey?> on tableKey:
            @escaping @Sendable (Key?, Value) throws -> TableKey?, named: String? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key?, Value, Row?) throws -> Result?
    ) -> KStream<Key, Result> {
        joinGlobal(table, isLeftJoin: true, on: tableKey, named: named, joiner)
    }

    // MARK: Construction

    private func partitionedForJoin(named: String?, serdes: SerdePair<Key, Value>) -> KStream {
        guard isRekeyed else { return continuedStream(by: node, serdes: serdes) }
        let topic = Repartition(baseName: named ?? node.name, serdes: serdes)
        let isShared = topic.baseName == node.name
        return repartitionedStream(
            through: joinRepartition.node(for: topic, isShared: isShared, in: graph), serdes: serdes
        )
    }

    private func joinTable<Row, Result>(
        _ table: KTable<Key, Row>, isLeftJoin: Bool, grace: Duration?, named: String?,
        _ joiner: @escaping @Sendable (Key?, Value, Row?) throws -> Result?
    ) -> KStream<Key, Result> {
        let name = graph.name(isLeftJoin ? "KSTREAM-LEFTJOIN-" : "KSTREAM-JOIN-", given: named)
        graph.require(table.graph === graph, "The inputs of \(name) belong to different builders.")
        graph.copartition(sources + table.sources)
        let join = StreamTableJoin<Key, Value, Key, Row, Result>(
            table: table.view(), isLeftJoin: isLeftJoin, tableKey: { key, _ in key }, joiner: joiner
        )
        let grace = grace?.inMilliseconds
        graph.require(
            grace.map { $0 >= 0 && $0 <= join.table.history ?? -1 } ?? true,
            "The grace period of \(name) needs a versioned table with at least as much history.")
        let next = graph.add(name, after: [node], traits: isLeftJoin ? .acceptsNullKeys : []) {
            [serdes] topology, node in
            guard let grace else {
                return try topology.addOperator(
                    name, parents: node.parentNames, reading: join.table.stores,
                    join.makeRecordHandler)
            }
            let serdes = try serdes.requireSerde(by: "The buffer of \(name)")
            let buffer = Stores.keyValue(name + "-Buffer", key: .bytes, value: BufferedRecord.serde)
            try topology.addOperator(
                name, parents: node.parentNames, stores: [buffer], reading: join.table.stores
            ) { (context: ProcessorContext<Key, Result>) in
                try GraceBuffer(
                    storeName: buffer.name, grace: grace, serdes: serdes, context: context,
                    join: join.makeRecordHandler(context)
                ).process
            }
        }
        return KStream<Key, Result>(
            graph: graph, node: next, serdes: SerdePair(serdes.key),
            sources: sources + table.sources,
            isRekeyed: false)
    }

    private func joinGlobal<TableKey, Row, Result>(
        _ table: GlobalKTable<TableKey, Row>, isLeftJoin: Bool,
        on tableKey: @escaping @Sendable (Key?, Value) throws -> TableKey?, named: String?,
        _ joiner: @escaping @Sendable (Key?, Value, Row?) throws -> Result?
    ) -> KStream<Key, Result> {
        // Kafka uses the LEFTJOIN name prefix for all joins with a global table, including inner joins.
        let name = graph.name("KSTREAM-LEFTJOIN-", given: named)
        let join = StreamTableJoin<Key, Value, TableKey, Row, Result>(
            table: .store(table.storeName, history: nil), isLeftJoin: isLeftJoin,
            tableKey: tableKey, joiner: joiner)
        let next = graph.add(name, after: [node], traits: isLeftJoin ? .acceptsNullKeys : []) {
            topology, node in
            try topology.addOperator(name, parents: node.parentNames, join.makeRecordHandler)
        }
        return continuedStream(by: next, serdes: SerdePair(serdes.key))
    }

    private func joinStream<Other, Result>(
        _ other: KStream<Key, Other>, _ type: JoinType, _ window: JoinWindow,
        _ settings: StreamJoined<Key, Value, Other>,
        _ joiner: @escaping @Sendable (Key?, Value?, Other?) throws -> Result?
    ) -> KStream<Key, Result> {
        let key = settings.keySerde ?? serdes.key ?? other.serdes.key
        let left = partitionedForJoin(
            named: settings.name.map { $0 + "-left" },
            serdes: serdes.overridingSerdes(key: key, value: settings.leftSerde))
        let right = other.partitionedForJoin(
            named: settings.name.map { $0 + "-right" },
            serdes: other.serdes.overridingSerdes(key: key, value: settings.rightSerde))
        graph.copartition(left.sources + right.sources)
        let plan = StreamJoinPlan(type: type, window: window, settings: settings, graph: graph)
        let (leftSerdes, rightSerdes) = (left.serdes, right.serdes)
        graph.add(plan.left.window, after: [left.node]) { topology, node in
            try plan.addWindowProcessor(
                plan.left, leftSerdes, parents: node.parentNames, to: &topology)
        }
        let rightWindow = graph.add(plan.right.window, after: [right.node]) { topology, node in
            try plan.addWindowProcessor(
                plan.right, rightSerdes, parents: node.parentNames, to: &topology)
        }
        let next = graph.add(
            plan.merge, after: [left.node, right.node],
            traits: type == .inner ? [] : .acceptsNullKeys
        ) { topology, node in
            let (key, value) = try leftSerdes.requireSerde(by: "Store \(plan.left.store)")
            let otherValue = try rightSerdes.value.requireSerde(by: "Store \(plan.right.store)")
            let join = StreamStreamJoin(
                type: type, window: window, leftStore: plan.left.store,
                rightStore: plan.right.store,
                unmatchedStore: plan.unmatchedStore, serdes: (key, value, otherValue),
                joiner: joiner)
            try plan.write(join, isSelfJoin: node.isSelfJoin, to: &topology)
        }
        next.role = .streamJoin(rightWindow: rightWindow)
        return KStream<Key, Result>(
            graph: graph, node: next, serdes: SerdePair(key), sources: left.sources + right.sources,
            isRekeyed: false)
    }
}
