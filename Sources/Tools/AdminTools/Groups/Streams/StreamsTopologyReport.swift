internal import ClientRuntime
internal import Model

/// The output of `kafka-streams-groups --describe --topology`, in Kafka's format.
enum StreamsTopologyReport {
    private typealias Node = StreamsTopologyDescription.Node

    static func lines(_ topology: StreamsTopologyDescription) -> [String] {
        var lines = ["Topologies:"]
        for part in topology.subtopologies {
            lines += section("\(part.id)", part.nodes)
        }
        for (index, store) in topology.globalStores.enumerated() {
            lines += section(
                "\(topology.subtopologies.count + index) for global store (will not generate tasks)",
                [store.source, store.processor])
        }
        return lines + [""]
    }

    private static func section(_ title: String, _ nodes: [Node]) -> [String] {
        var predecessors: [String: [String]] = [:]
        for node in nodes {
            for successor in node.successors {
                predecessors[successor, default: []].append(node.name)
            }
        }
        return ["   Sub-topology: \(title)"]
            + nodes.flatMap { lines(of: $0, predecessors: predecessors[$0.name] ?? []) } + [""]
    }

    private static func lines(of node: Node, predecessors: [String]) -> [String] {
        func list(_ names: [String]) -> String { names.sorted().joined(separator: ", ") }
        let outputs = "      --> " + (node.successors.isEmpty ? "none" : list(node.successors))
        let inputs = "      <-- " + (predecessors.isEmpty ? "none" : list(predecessors))
        switch node.kind {
        case .source(let topics):
            return ["    Source: \(node.name) (topics: [\(list(topics.map(\.text)))])", outputs]
        case .processor(let stores):
            let title = "    Processor: \(node.name) (stores: [\(list(stores.map(\.text)))])"
            return [title, outputs, inputs]
        case .sink(let topic):
            return ["    Sink: \(node.name) (topic: \(topic?.text ?? "null"))", inputs]
        }
    }
}
