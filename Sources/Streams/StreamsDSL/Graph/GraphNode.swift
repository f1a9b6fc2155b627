import StreamsCore

/// One operator of the logical graph. The optimizer can rearrange operators before they are written to a topology.
final class GraphNode {
    struct Traits: OptionSet {
        let rawValue: UInt8

        static let changesKey = Traits(rawValue: 1)
        static let changesValue = Traits(rawValue: 2)
        static let merges = Traits(rawValue: 4)
        /// The operator is a left or outer join, so upstream repartition topics must keep records with a null key.
        static let acceptsNullKeys = Traits(rawValue: 8)
    }

    /// The kinds of operators that the optimizer distinguishes.
    enum Role {
        case processor
        case source(SourceTopics, SourceOffsetReset?)
        /// A repartition topic that the optimizer may merge with other topics. `recreate` returns a copy of the node.
        case implicitRepartition(recreate: (LogicalGraph) -> GraphNode)
        /// A stream-stream join. `rightWindow` is the node that writes the right stream's records to a window store.
        case streamJoin(rightWindow: GraphNode)
    }

    typealias TopologyWriter = (inout Topology, GraphNode) throws -> Void

    /// The name of the topology node that emits this operator's output records.
    let name: String
    var write: TopologyWriter
    var traits: Traits = []
    var role = Role.processor
    /// The type of the operator's output records, if the optimizer needs it.
    var outputType: ObjectIdentifier?
    /// The operator's position in the order in which operators are added to the topology.
    var priority = 0
    /// Whether the operator's table is versioned, or nil if the operator inherits this property from its parents.
    var isOutputVersioned: Bool?
    /// The grace period in milliseconds if the operator is a windowed aggregation, or nil otherwise.
    var grace: Int64?
    /// True for a join of a stream with itself that the optimizer has rewritten to use a single store.
    var isSelfJoin = false
    private(set) var parents: [GraphNode] = []
    private(set) var children: [GraphNode] = []

    init(_ name: String, write: @escaping TopologyWriter) {
        self.name = name
        self.write = write
    }

    var parentNames: [String] { parents.map(\.name) }

    /// True if the operator's table is versioned, either explicitly or because all its parents are versioned (KIP-914).
    var isVersioned: Bool {
        isOutputVersioned ?? (!parents.isEmpty && parents.allSatisfy(\.isVersioned))
    }

    /// The largest grace period of the nearest upstream windowed aggregations, or nil if any input is not windowed.
    var inheritedGrace: Int64? {
        if let grace { return grace }
        let inherited = parents.compactMap(\.inheritedGrace)
        return inherited.count == parents.count ? inherited.max() : nil
    }

    func addChild(_ child: GraphNode) {
        guard !child.isChild(of: self) else { return }
        children.append(child)
        child.parents.append(self)
    }

    func removeChild(_ child: GraphNode) {
        children.removeAll { $0 === child }
        child.parents.removeAll { $0 === self }
    }

    func isChild(of node: GraphNode) -> Bool { parents.contains { $0 === node } }

    /// Returns the first match in a depth-first search that starts with this node and follows `edges`.
    func firstReachableNode(
        along edges: (GraphNode) -> [GraphNode], where matches: (GraphNode) -> Bool
    )
        -> GraphNode?
    {
        var visited: Set<ObjectIdentifier> = []
        var stack = [self]
        while let node = stack.popLast() {
            guard visited.insert(ObjectIdentifier(node)).inserted else { continue }
            if matches(node) { return node }
            stack += edges(node).reversed()
        }
        return nil
    }

    /// Removes the node's references to other nodes, to break the reference cycles between parents and children.
    func removeReferences() {
        (parents, children, role) = ([], [], .processor)
        write = { _, _ in }
    }
}

typealias RecordHandler<Key, Value> = (StreamRecord<Key, Value>) throws -> Void

/// A type that must not be the key type or the value type of an operator, because it has a nil of its own. The compiler
/// infers such a type from a closure that returns a nested optional, such as `{ $0.map { Int($0) } }`.
private protocol OptionalType {}

extension Optional: OptionalType {}
extension Change: OptionalType where Value: OptionalType {}

extension Topology {
    /// Adds a processor that owns `stores`, and connects it to the existing stores that `reading` names.
    mutating func addOperator<Key, Value, NewKey, NewValue>(
        _ name: String, parents: [String], stores: [any AnyStoreDefinition] = [],
        reading: [String] = [],
        _ make:
            @escaping @Sendable (ProcessorContext<NewKey, NewValue>) throws ->
            RecordHandler<Key, Value>
    ) throws {
        try Self.checkResultTypes([NewKey.self, NewValue.self], of: name)
        let parents = parents.map { TopologyNode<Key, Value>(named: $0) }
        try addProcessor(name, parents: parents, stores: stores) {
            ClosureProcessor<Key, Value>(try make($0))
        }
        try connect(processor: name, toStores: reading)
    }

    /// Throws a `TopologyError` if the key type or the value type of an operator's result is optional.
    static func checkResultTypes(_ types: [Any.Type], of name: String) throws {
        for type in types where type is any OptionalType.Type {
            throw TopologyError(
                "The result of \(name) has an optional type, so a nil result would not be treated as null. Return a "
                    + "single level of optional, for example with Optional.flatMap instead of Optional.map."
            )
        }
    }

    mutating func addPassThrough<Key, Value>(
        _ name: String, parents: [String], of type: StreamRecord<Key, Value>.Type
    ) throws {
        try addOperator(name, parents: parents) { (context: ProcessorContext<Key, Value>) in
            context.forward(_:)
        }
    }
}
