/// The structure of a topology. The description prints in the format of Kafka's `Topology.describe()`.
public struct TopologyDescription: Hashable, Sendable, CustomStringConvertible {
    /// The description of one source, processor or sink.
    public struct Node: Hashable, Sendable {
        /// The role of a node, with the topics or stores that it uses.
        public enum Kind: Hashable, Sendable {
            /// A source that reads these topics.
            case source(SourceTopics)
            /// A processor that is connected to these stores.
            case processor(stores: [String])
            /// A sink that writes to this topic. The topic is nil if the sink chooses a topic for each record.
            case sink(topic: String?)
        }

        /// The unique name of the node in its topology.
        public let name: String
        /// The role of the node, with the topics or stores that it uses.
        public let kind: Kind
        /// The names of the nodes from which this node receives records.
        public fileprivate(set) var predecessors: [String] = []
        /// The names of the nodes to which this node forwards records.
        public fileprivate(set) var successors: [String] = []
    }

    /// A sub-topology, or the source and processor of a global store.
    public struct Group: Hashable, Sendable {
        /// The ID of the sub-topology, which is the first part of its task IDs.
        public let id: Int
        /// True if these nodes update a global store.
        public let isGlobal: Bool
        /// The nodes of the sub-topology, in the order in which Kafka prints them.
        public let nodes: [Node]
    }

    /// The sub-topologies and global stores, in the order of their IDs.
    public let groups: [Group]

    /// The topology in the text format of Kafka's `Topology.describe()`.
    public var description: String {
        var text = "Topologies:\n "
        for group in groups {
            let suffix = group.isGlobal ? " for global store (will not generate tasks)" : ""
            text += "  Sub-topology: \(group.id)\(suffix)\n"
            for node in group.nodes { text += "    \(Self.descriptionText(of: node))\n" }
            if !group.isGlobal { text += "\n" }
        }
        return text
    }

    /// The topology as a Mermaid flowchart, including its topics and stores.
    public var mermaid: String {
        var identifiers: [String: String] = [:]
        var lines = ["flowchart TD"]
        // Returns the Mermaid identifier of a vertex, and declares the vertex on first use. The identifiers are
        // generated, because node names can contain any character.
        func mermaidVertex(_ label: String, _ open: String, _ close: String) -> String {
            if let known = identifiers[open + label] { return known }
            let identifier = "n\(identifiers.count)"
            identifiers[open + label] = identifier
            let escaped = label.map { $0 == "\"" ? "#quot;" : String($0) }.joined()
            lines.append("    \(identifier)\(open)\"\(escaped)\"\(close)")
            return identifier
        }
        func processorVertex(_ name: String) -> String { mermaidVertex(name, "(", ")") }
        func topicVertex(_ name: String) -> String { mermaidVertex(name, "[[", "]]") }
        for group in groups {
            lines.append(
                "    subgraph s\(group.id)[\"Sub-topology \(group.id)\(group.isGlobal ? " (global)" : "")\"]"
            )
            for member in group.nodes { _ = processorVertex(member.name) }
            lines.append("    end")
        }
        var edges: [String] = []
        for member in groups.flatMap(\.nodes) {
            let this = processorVertex(member.name)
            switch member.kind {
            case .source(let topics):
                edges += (topics.pattern.map { [$0] } ?? topics.names).map {
                    "\(topicVertex($0)) --> \(this)"
                }
            case .processor(let stores):
                edges += stores.map { "\(this) -.- \(mermaidVertex($0, "[(", ")]"))" }
            case .sink(let name): edges += name.map { ["\(this) --> \(topicVertex($0))"] } ?? []
            }
            edges += member.successors.map { "\(this) --> \(processorVertex($0))" }
        }
        return (lines + edges.map { "    " + $0 }).joined(separator: "\n") + "\n"
    }

    private static func descriptionText(of node: Node) -> String {
        func commaSeparated(_ names: [String]) -> String { names.joined(separator: ", ") }
        let successors =
            "\n      --> " + (node.successors.isEmpty ? "none" : commaSeparated(node.successors))
        let predecessors = "\n      <-- " + commaSeparated(node.predecessors)
        switch node.kind {
        case .source(let topics):
            let names = topics.pattern ?? "[\(commaSeparated(JavaHashOrder.sorted(topics.names)))]"
            return "Source: \(node.name) (topics: \(names))" + successors
        case .processor(let stores):
            return "Processor: \(node.name) (stores: [\(commaSeparated(stores))])" + successors
                + predecessors
        case .sink(let topic):
            return
                "Sink: \(node.name) (\(topic.map { "topic: \($0)" } ?? "extractor class: closure"))"
                + predecessors
        }
    }
}

extension Topology {
    /// Returns the sub-topologies and their nodes.
    public func describe() -> TopologyDescription {
        TopologyDescription(
            groups: nodeGroups.enumerated().map {
                TopologyDescription.Group(id: $0, isGlobal: isGlobal($1), nodes: Self.describe($1))
            })
    }

    /// Orders nodes as Kafka does: by the number of paths that start at each node, then by name. Kafka sorts a node's
    /// neighbours before it has counted all paths, so the result depends on the order in which the edges are visited.
    private static func describe(_ definitions: [NodeDefinition]) -> [TopologyDescription.Node] {
        var nodes: [String: TopologyDescription.Node] = [:]
        var parents: [String: [String]] = [:]
        var sizes: [String: Int] = [:]
        for definition in definitions {
            let kind: TopologyDescription.Node.Kind =
                switch definition.role {
                case .source(let topics, _, _): .source(topics)
                case .processor: .processor(stores: JavaHashOrder.sorted(definition.stores))
                case .sink(let topic, _): .sink(topic: topic)
                }
            nodes[definition.name] = TopologyDescription.Node(name: definition.name, kind: kind)
            parents[definition.name] = definition.parents
        }
        func isListedBefore(_ a: String, _ b: String) -> Bool {
            (sizes[b] ?? 1, a) < (sizes[a] ?? 1, b)
        }
        func insertingInOrder(_ name: String, into names: [String]) -> [String] {
            var names = names
            if !names.contains(name) {
                names.insert(name, at: names.firstIndex { isListedBefore(name, $0) } ?? names.count)
            }
            return names
        }
        func addPaths(from name: String, count amount: Int) {
            // Parents precede their children, so one backward pass reaches every ancestor along every path.
            var growth = [name: amount]
            for definition in definitions.reversed() {
                guard let amount = growth[definition.name] else { continue }
                sizes[definition.name, default: 1] &+= amount
                for parent in nodes[definition.name]?.predecessors ?? [] {
                    growth[parent, default: 0] &+= amount
                }
            }
        }
        for name in JavaHashOrder.sorted(definitions.map(\.name)) {
            for parent in parents[name] ?? [] {
                let predecessors = insertingInOrder(parent, into: nodes[name]?.predecessors ?? [])
                let successors = insertingInOrder(name, into: nodes[parent]?.successors ?? [])
                nodes[name]?.predecessors = predecessors
                nodes[parent]?.successors = successors
                addPaths(from: parent, count: sizes[name] ?? 1)
            }
        }
        return definitions.map(\.name).sorted(by: isListedBefore).compactMap { nodes[$0] }
    }
}
