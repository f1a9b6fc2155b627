public import Model

/// The sources, processors and sinks of a streams application, as its members sent them to the broker (KIP-1331).
public struct StreamsTopologyDescription: Hashable, Sendable {
    /// One source, processor or sink.
    public struct Node: Hashable, Sendable {
        /// The role of a node, with the topics or stores that it uses.
        public enum Kind: Hashable, Sendable {
            /// A source that reads these topics. The list can be empty if the source uses a pattern.
            case source(topics: [Identifier])
            /// A processor that is connected to these stores.
            case processor(stores: [Identifier])
            /// A sink that writes to this topic. The topic is nil if the sink chooses a topic for each record.
            case sink(topic: Identifier?)
        }

        /// The unique name of the node in its topology.
        public let name: String
        /// The role of the node, with the topics or stores that it uses.
        public let kind: Kind
        /// The names of the nodes to which this node forwards records.
        public let successors: [String]
    }

    /// A part of the topology that has one task per partition of its input topics.
    public struct Subtopology: Hashable, Sendable {
        /// The ID of the subtopology, which is the first part of its task IDs.
        public let id: Identifier
        /// The nodes, in the order in which the application listed them.
        public let nodes: [Node]
    }

    /// The two nodes that keep a global store up to date.
    public struct GlobalStore: Hashable, Sendable {
        /// The source that reads the global topic.
        public let source: Node
        /// The processor that writes to the store.
        public let processor: Node
    }

    /// The subtopologies, in the order in which the application listed them.
    public let subtopologies: [Subtopology]
    /// The global stores, which have no tasks.
    public let globalStores: [GlobalStore]
}
