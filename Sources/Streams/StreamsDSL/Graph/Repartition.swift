import Serialization
import StreamsCore

/// The definition of a repartition topic of a stream.
struct Repartition<Key, Value> {
    /// The name of the topic. `makeNode` appends "-repartition" unless the name already has that suffix.
    var baseName: String
    var serdes: SerdePair<Key, Value>
    var partitioner: StreamPartitioner<Key, Value>?
    var partitions: Int32?
    /// True if the user requested the topic, so that the optimizer must keep it.
    var isExplicit = false

    /// Returns an unconnected graph node that adds the topic's filter, sink and source, and generates their names.
    func makeNode(in graph: LogicalGraph) -> GraphNode {
        let topic = baseName.hasSuffix("-repartition") ? baseName : baseName + "-repartition"
        let given = hasGeneratedName ? nil : topic
        let sink = graph.name("KSTREAM-SINK-", given: given, suffix: "-sink")
        let filter = graph.name("KSTREAM-FILTER-", given: given, suffix: "-filter")
        let source = graph.name("KSTREAM-SOURCE-", given: given, suffix: "-source")
        let node = graph.makeNode(source) { topology, node in
            let keepsNullKeys =
                node.firstReachableNode(along: \.children) { $0.traits.contains(.acceptsNullKeys) }
                != nil
            try topology.addOperator(filter, parents: node.parentNames) {
                (context: ProcessorContext<Key, Value>) in
                { (record: StreamRecord<Key, Value>) in
                    if keepsNullKeys || record.key != nil { try context.forward(record) }
                }
            }
            let (key, value) = try serdes.requireSerde(by: "Topic \(topic)")
            try topology.addRepartitionTopic(topic, partitions: partitions)
            try topology.addSink(
                sink, topic: topic, parents: [TopologyNode(named: filter)], key: key, value: value,
                partitioner: partitioner)
            try topology.addSource(
                source, topics: [topic], key: key, value: value,
                timestampExtractor: .policy(.failOnInvalid))
        }
        node.outputType = ObjectIdentifier(StreamRecord<Key, Value>.self)
        graph.explicitPartitions[source] = partitions
        if !isExplicit {
            let copy = Repartition(baseName: topic, serdes: serdes)
            node.role = GraphNode.Role.implicitRepartition { copy.makeNode(in: $0) }
        }
        return node
    }

    /// True if the name has the form `KSTREAM…-0123456789`.
    private var hasGeneratedName: Bool {
        let tail = baseName.suffix(11)
        return baseName.hasPrefix("KSTREAM") && tail.count == 11 && tail.first == "-"
            && tail.dropFirst().allSatisfy(\.isNumber)
    }
}
