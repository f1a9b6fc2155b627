public import StreamsCore

/// A repartition node that several operators may use.
final class SharedRepartition {
    private var node: GraphNode?

    /// Returns a new repartition node, or the previous node if `isShared`. As in Kafka, both cases generate names.
    func node<Key, Value>(
        for topic: Repartition<Key, Value>, isShared: Bool, in graph: LogicalGraph
    )
        -> GraphNode
    {
        let new = topic.makeNode(in: graph)
        if isShared, let node { return node }
        node = new
        return new
    }
}

// The building blocks of stateless operators. The public operators are inlinable, so that the compiler specializes
// their closures for the application's types.
extension KStream {
    @usableFromInline
    typealias Step<NewKey, NewValue> =
        @Sendable (StreamRecord<Key, Value>, ProcessorContext<NewKey, NewValue>) throws -> Void

    @usableFromInline
    func addRecordPreservingStep(
        _ prefix: String, named: String?, _ body: @escaping Step<Key, Value>
    )
        -> KStream
    {
        continuedStream(by: addStep(prefix, named: named, body), serdes: serdes)
    }

    @usableFromInline
    func addValueStep<NewValue>(
        _ prefix: String, named: String?, _ body: @escaping Step<Key, NewValue>
    )
        -> KStream<Key, NewValue>
    {
        continuedStream(
            by: addStep(prefix, named: named, traits: .changesValue, body),
            serdes: SerdePair(serdes.key))
    }

    @usableFromInline
    func addRekeyingStep<NewKey, NewValue>(
        _ prefix: String, named: String?, _ body: @escaping Step<NewKey, NewValue>
    ) -> KStream<NewKey, NewValue> {
        rekeyedStream(
            by: addStep(prefix, named: named, traits: .changesKey, body), serdes: SerdePair())
    }

    @usableFromInline
    func addKeySelectingStep<NewKey>(named: String?, _ body: @escaping Step<NewKey, Value>)
        -> KStream<NewKey, Value>
    {
        let next = addStep("KSTREAM-KEY-SELECT-", named: named, traits: .changesKey, body)
        return rekeyedStream(by: next, serdes: SerdePair(nil, serdes.value))
    }

    func addStep<NewKey, NewValue>(
        _ prefix: String, named: String?, traits: GraphNode.Traits = [],
        _ body: @escaping Step<NewKey, NewValue>
    ) -> GraphNode {
        let name = graph.name(prefix, given: named)
        return graph.add(name, after: [node], traits: traits) { topology, node in
            try topology.addOperator(name, parents: node.parentNames) {
                (context: ProcessorContext<NewKey, NewValue>) in
                { (record: StreamRecord<Key, Value>) in try body(record, context) }
            }
        }
    }

    func continuedStream<NewValue>(by next: GraphNode, serdes: SerdePair<Key, NewValue>) -> KStream<
        Key, NewValue
    > {
        KStream<Key, NewValue>(
            graph: graph, node: next, serdes: serdes, sources: sources, isRekeyed: isRekeyed)
    }

    func rekeyedStream<NewKey, NewValue>(by next: GraphNode, serdes: SerdePair<NewKey, NewValue>)
        -> KStream<NewKey, NewValue>
    {
        next.outputType = ObjectIdentifier(StreamRecord<NewKey, NewValue>.self)
        return KStream<NewKey, NewValue>(
            graph: graph, node: next, serdes: serdes, sources: sources, isRekeyed: true)
    }

    func repartitionedStream(through topic: GraphNode, serdes: SerdePair<Key, Value>) -> KStream {
        graph.attach(topic, to: node)
        return KStream(
            graph: graph, node: topic, serdes: serdes, sources: [topic.name], isRekeyed: false)
    }
}
