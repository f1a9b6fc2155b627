import Serialization
import StreamsCore

extension KTable {
    /// Joins each row with the row of `other` that `foreignKey` selects (KIP-213). A row without a match has no
    /// result. The result has the keys of this table.
    ///
    ///     orders.join(foreign: customers, on: { _, order in order.customerID }) { _, order, customer in
    ///         Invoice(order, customer)
    ///     }
    ///
    /// The serde of this table's values must always produce the same bytes for the same value.
    public func join<ForeignKey, Other, Result>(
        foreign other: KTable<ForeignKey, Other>,
        @OperatorResult<ForeignKey?> on foreignKey:
            @escaping @Sendable (Key, Value) throws -> ForeignKey?,
        with settings: TableJoined<Key, ForeignKey> = TableJoined(),
        as materialized: Materialized<Key, Result>? = nil,
        @OperatorResult<Result?> _ joiner: @escaping @Sendable (Key, Value, Other) throws -> Result?
    ) -> KTable<Key, Result> {
        ForeignKeyJoinBuilder(self, other, settings: settings, isLeftJoin: false, on: foreignKey) {
            key, value, row in
            try row.flatMap { try joiner(key, value, $0) }
        }.build(as: materialized)
    }

    /// Joins each row with the row of `other` that `foreignKey` selects, or with nil if no row matches.
    public func leftJoin<ForeignKey, Other, Result>(
        foreign other: KTable<ForeignKey, Other>,
        @OperatorResult<ForeignKey?> on foreignKey:
            @escaping @Sendable (Key, Value) throws -> ForeignKey?,
        with settings: TableJoined<Key, ForeignKey> = TableJoined(),
        as materialized: Materialized<Key, Result>? = nil,
        @OperatorResult<Result?> _ joiner:
            @escaping @Sendable (Key, Value, Other?) throws -> Result?
    ) -> KTable<Key, Result> {
        ForeignKeyJoinBuilder(
            self, other, settings: settings, isLeftJoin: true, on: foreignKey, joiner
        )
        .build(as: materialized)
    }
}

/// The builder of the operators of a foreign-key join. The builder generates 14 names, as many as Kafka generates.
private struct ForeignKeyJoinBuilder<Key, Value, ForeignKey, Other, Result> {
    private let left: KTable<Key, Value>
    private let right: KTable<ForeignKey, Other>
    private let settings: TableJoined<Key, ForeignKey>
    private let join: ForeignKeyJoin<Key, Value, ForeignKey, Other, Result>
    private let names: (send: String, sink: String, source: String)
    private var graph: LogicalGraph { left.graph }

    init(
        _ left: KTable<Key, Value>, _ right: KTable<ForeignKey, Other>,
        settings: TableJoined<Key, ForeignKey>, isLeftJoin: Bool,
        on foreignKey: @escaping @Sendable (Key, Value) throws -> ForeignKey?,
        _ joiner: @escaping @Sendable (Key, Value, Other?) throws -> Result?
    ) {
        func nodeName(_ prefix: String, _ suffix: String) -> String {
            left.graph.name(prefix, given: settings.name, suffix: "-subscription-" + suffix)
        }
        (self.left, self.right, self.settings) = (left, right, settings)
        let topic = nodeName("KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "registration") + "-topic"
        names = (
            nodeName("KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-", "registration-processor"),
            nodeName("KTABLE-SINK-", "registration-sink"),
            nodeName("KTABLE-SOURCE-", "registration-source")
        )
        join = ForeignKeyJoin(
            isLeftJoin: isLeftJoin, subscriptionTopic: topic,
            storeName: nodeName("KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-", "store"),
            left: left.serdes,
            right: right.serdes, foreignKey: foreignKey, joiner: joiner)
    }

    func build(as materialized: Materialized<Key, Result>?) -> KTable<Key, Result> {
        left.enableOldValues()
        right.enableOldValues()
        let responses = addResponseTopic(after: addResponders(after: addSubscriptionTopic()))
        let sources = left.sources + [responses.name]
        graph.copartition(sources)
        let (join, view) = (join, left.view())
        let resolver = graph.add(
            nodeName(
                "SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-", "-subscription-response-resolver"),
            after: [responses]
        ) { topology, node in
            try topology.addOperator(node.name, parents: node.parentNames, reading: view.stores) {
                try join.makeResponseResolver($0, with: view)
            }
        }
        let resultName = nodeName("OUTPUT-", "-result")
        let store = graph.store(
            materialized, inheriting: SerdePair(left.serdes.key), prefix: "KTABLE-FK-JOIN-OUTPUT-")
        let table = SourceTable(store)
        let result = graph.add(resultName, after: [resolver]) { topology, node in
            try table.write(node.name, parents: node.parentNames, to: &topology)
        }
        return table.makeTable(graph: graph, node: result, serdes: store.serdes, sources: sources)
    }

    private func nodeName(_ prefix: String, _ suffix: String) -> String {
        graph.name("KTABLE-FK-JOIN-" + prefix, given: settings.name, suffix: suffix)
    }

    private func addSubscriptionTopic() -> GraphNode {
        let (join, names, partitioner) = (join, names, settings.foreignPartitioner)
        let source = graph.add(names.source, after: [left.node]) {
            [input = left.node] topology, node in
            let topic = join.subscriptionTopic
            _ = try join.left.requireSerde(by: "Topic \(topic)")
            let key = try join.right.key.requireSerde(by: "Topic \(topic)")
            try topology.addOperator(names.send, parents: node.parentNames) {
                [isVersioned = input.isVersioned] in
                try join.makeSubscriptionSender($0, isVersioned: isVersioned)
            }
            let custom: StreamPartitioner<ForeignKey, Subscription>? = partitioner.map { choose in
                .custom { _, key, _, count in try key.map { [try choose($0, count)] } }
            }
            try topology.addRepartitionTopic(topic)
            try topology.addSink(
                names.sink, topic: topic, parents: [TopologyNode(named: names.send)], key: key,
                value: Subscription.serde, partitioner: custom ?? key.defaultPartitioner())
            try topology.addSource(
                names.source, topics: [topic], key: key, value: Subscription.serde)
        }
        graph.copartition(right.sources + [source.name])
        return source
    }

    /// Adds the operators that respond to subscriptions and to updates of the right table.
    private func addResponders(after source: GraphNode) -> [GraphNode] {
        let (join, view) = (join, right.view())
        let store = Stores.keyValue(join.storeName, key: .bytes, value: Subscription.serde)
            .with(graph.options.storeType).withHeaders()
        let prefix = "SUBSCRIPTION-PROCESSOR-"
        let receiver = graph.add(nodeName(prefix, "-subscription-receive"), after: [source]) {
            topology, node in
            try topology.addOperator(
                node.name, parents: node.parentNames, stores: [store], join.makeSubscriptionReceiver
            )
        }
        let responder = graph.add(nodeName(prefix, "-subscription-join-foreign"), after: [receiver])
        {
            topology, node in
            try topology.addOperator(node.name, parents: node.parentNames, reading: view.stores) {
                try join.makeSubscriptionResponder($0, from: view)
            }
        }
        let publisher = graph.add(
            nodeName(prefix, "-foreign-join-subscription"), after: [right.node]
        ) {
            [input = right.node] topology, node in
            try topology.addOperator(node.name, parents: node.parentNames, stores: [store]) {
                [isVersioned = input.isVersioned] in
                try join.makeForeignUpdatePublisher($0, isVersioned: isVersioned)
            }
        }
        return [responder, publisher]
    }

    private func addResponseTopic(after responders: [GraphNode]) -> GraphNode {
        let topic = nodeName("SUBSCRIPTION-RESPONSE-", "-subscription-response") + "-topic"
        let sink = graph.name(
            "KTABLE-SINK-", given: settings.name, suffix: "-subscription-response-sink")
        let source = graph.name(
            "KTABLE-SOURCE-", given: settings.name, suffix: "-subscription-response-source")
        return graph.add(source, after: responders) {
            [join, choose = settings.partitioner] topology, node in
            let key = try join.left.key.requireSerde(by: "Topic \(topic)")
            let value = SubscriptionResponse.serde(
                try join.right.value.requireSerde(by: "Topic \(topic)"))
            try topology.addRepartitionTopic(topic)
            try topology.addSink(
                sink, topic: topic, parents: node.parentNames.map(TopologyNode.init(named:)),
                key: key,
                value: value,
                partitioner: .custom { _, key, response, count in
                    guard let choose, let key else {
                        return response?.primaryPartition.map { [$0] }
                    }
                    return [try choose(key, count)]
                })
            try topology.addSource(source, topics: [topic], key: key, value: value)
        }
    }
}
