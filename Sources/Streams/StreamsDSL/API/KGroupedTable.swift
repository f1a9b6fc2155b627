public import Serialization
import StreamsCore

extension KTable {
    /// Groups the rows by a new key, through a repartition topic. `select` returns a row's group and the value to
    /// aggregate. A row belongs to no group if the group or the value is nil. `named` names the repartition topic, and
    /// all aggregations of the group then share it.
    ///
    ///     employees.groupBy { _, employee in (employee.team, employee.salary) }.reduce(add: +, subtract: -)
    public func groupBy<NewKey, NewValue>(
        named: String? = nil, key: Serde<NewKey>? = nil, value: Serde<NewValue>? = nil,
        @OperatorResult<(NewKey?, NewValue?)> _ select:
            @escaping @Sendable (Key, Value) throws -> (NewKey?, NewValue?)
    ) -> KGroupedTable<NewKey, NewValue> {
        let name = graph.name("KTABLE-SELECT-", given: named)
        let serdes = SerdePair(key, value)
        let topics = GroupRepartitionTopics()
        enableOldValues()
        let next = graph.add(name, after: [node]) { [input = node] topology, node in
            let key = try serdes.key.requireSerde(by: "The grouping \(name)")
            let (topic, isVersioned) = (topics.firstName ?? name, input.isVersioned)
            try topology.addOperator(name, parents: node.parentNames) {
                (context: ProcessorContext<NewKey, Change<NewValue>>) in
                let keys = TopicSerde(key, topic: topic, isKey: true, in: context)
                return Self.makeRegroupingHandler(
                    context, keys: keys, isVersioned: isVersioned, select)
            }
        }
        return KGroupedTable(graph: graph, node: next, serdes: serdes, name: named, topics: topics)
    }

    /// Returns the processor that moves a row from its old group to its new group (Kafka's `KTableRepartitionMap`).
    private static func makeRegroupingHandler<NewKey, NewValue>(
        _ context: ProcessorContext<NewKey, Change<NewValue>>, keys: TopicSerde<NewKey>,
        isVersioned: Bool, _ select: @escaping (Key, Value) throws -> (NewKey?, NewValue?)
    ) -> RecordHandler<Key, Change<Value>> {
        { record in
            guard let key = record.key, let change = record.value else {
                return context.dropForMissingKey()
            }
            if isVersioned, !change.isLatest { return }
            func selectGroup(_ value: Value?) throws -> (key: NewKey, value: NewValue)? {
                guard let value, case (let key?, let value?) = try select(key, value) else {
                    return nil
                }
                return (key, value)
            }
            func forward(_ key: NewKey, _ change: Change<NewValue>) throws {
                try context.forward(record.withKey(key).withValue(change))
            }
            let (new, old) = (try selectGroup(change.new), try selectGroup(change.old))
            if let new, let old, try keys.encode(new.key) == keys.encode(old.key) {
                return try forward(new.key, Change(new: new.value, old: old.value))
            }
            if let old { try forward(old.key, Change(old: old.value)) }
            if let new { try forward(new.key, Change(new: new.value)) }
        }
    }
}

/// The repartition topics of a grouped table.
private final class GroupRepartitionTopics {
    var firstName: String?
    /// The topic that the aggregations of a named group share.
    weak var shared: GraphNode?
}

/// A table whose rows are grouped by a new key. When a row changes, an aggregation subtracts its old value and then
/// adds its new value.
public struct KGroupedTable<Key, Value> {
    fileprivate let graph: LogicalGraph
    fileprivate let node: GraphNode
    fileprivate let serdes: SerdePair<Key, Value>
    fileprivate let name: String?
    fileprivate let topics: GroupRepartitionTopics

    /// Counts the rows of each group.
    public func count(as materialized: Materialized<Key, Int64>? = nil, named: String? = nil)
        -> KTable<Key, Int64>
    {
        aggregate(
            from: 0, as: materialized, named: named, add: { _, _, count in count &+ 1 },
            subtract: { _, _, count in count &- 1 })
    }

    /// Combines the values of each group into one value. The first value of a group becomes its initial aggregate.
    public func reduce(
        as materialized: Materialized<Key, Value>? = nil, named: String? = nil,
        @OperatorResult<Value> add:
            @escaping @Sendable (_ aggregate: Value, _ value: Value) throws -> Value,
        @OperatorResult<Value> subtract:
            @escaping @Sendable (_ aggregate: Value, _ value: Value) throws -> Value
    ) -> KTable<Key, Value> {
        addTableAggregation(
            graph.store(materialized, inheriting: serdes, prefix: "KTABLE-AGGREGATE-"),
            prefix: "KTABLE-REDUCE-", named: named,
            add: { _, value, aggregate in try aggregate.map { try add($0, value) } ?? value },
            subtract: { try subtract($2, $1) })
    }

    /// Folds the values of each group into an aggregate. If a function returns nil, the aggregate is deleted.
    public func aggregate<Aggregate>(
        from initial: @autoclosure @escaping @Sendable () -> Aggregate,
        as materialized: Materialized<Key, Aggregate>? = nil, named: String? = nil,
        @OperatorResult<Aggregate?> add:
            @escaping @Sendable (Key, Value, Aggregate) throws -> Aggregate?,
        @OperatorResult<Aggregate?> subtract:
            @escaping @Sendable (Key, Value, Aggregate) throws -> Aggregate?
    ) -> KTable<Key, Aggregate> {
        addTableAggregation(
            graph.store(
                materialized, inheriting: SerdePair(serdes.key), prefix: "KTABLE-AGGREGATE-"),
            prefix: "KTABLE-AGGREGATE-", named: named, add: { try add($0, $1, $2 ?? initial()) },
            subtract: subtract)
    }

    private func addTableAggregation<Aggregate>(
        _ store: StoreSpec<Key, Aggregate>, prefix: String, named: String?,
        add: @escaping @Sendable (Key, Value, Aggregate?) throws -> Aggregate?,
        subtract: @escaping @Sendable (Key, Value, Aggregate) throws -> Aggregate?
    ) -> KTable<Key, Aggregate> {
        let repartition = addRepartition(topic: (name ?? store.name) + "-repartition", named: named)
        let processor = graph.name(prefix, given: named)
        let output = TableOutput()
        let next = graph.add(processor, after: [repartition]) { topology, node in
            let sendsOld = output.sendsOldValues
            try topology.addOperator(
                processor, parents: node.parentNames, stores: [store.tableDefinition()]
            ) {
                (context: ProcessorContext<Key, Change<Aggregate>>) -> RecordHandler<
                    Key, Change<Value>
                > in
                let table = try TableStore(store, context: context, sendsOldValues: sendsOld)
                return { record in
                    guard let key = record.key, let change = record.value else {
                        return context.dropForMissingKeyOrValue()
                    }
                    try table.aggregate(key, at: record.timestamp, headers: record.headers) { old in
                        var new = old
                        if let old, let value = change.old { new = try subtract(key, value, old) }
                        if let value = change.new { new = try add(key, value, new) }
                        return Change(new: new, old: old)
                    }
                }
            }
        }
        next.isOutputVersioned = store.history != nil
        return KTable(
            aggregatedBy: KeyedAggregation(), store: store, output: output, graph: graph,
            node: next,
            sources: [repartition.name])
    }

    private func addRepartition(topic: String, named: String?) -> GraphNode {
        let sink = graph.name("KSTREAM-SINK-", given: named, suffix: "-sink")
        let source = graph.name("KSTREAM-SOURCE-", given: named, suffix: "-source")
        if name != nil, let shared = topics.shared {
            graph.attach(shared, to: node)
            return shared
        }
        let repartition = graph.add(source, after: [node]) { [serdes] topology, node in
            let (key, value) = try serdes.requireSerde(by: "Topic \(topic)")
            try topology.addRepartitionTopic(topic)
            try topology.addSink(
                sink, topic: topic, parents: node.parentNames.map(TopologyNode.init(named:)),
                key: key, value: Change.serde(value))
            try topology.addSource(
                source, topics: [topic], key: key, value: Change.serde(value),
                timestampExtractor: .policy(.failOnInvalid))
        }
        topics.firstName = topics.firstName ?? topic
        topics.shared = repartition
        return repartition
    }
}
