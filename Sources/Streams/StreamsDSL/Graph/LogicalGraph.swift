import StreamsCore

/// The operators of one builder, and the counter for their names (Kafka's `InternalStreamsBuilder`).
///
/// Generated names become part of internal topic names, so every operator must advance the counter as in Kafka.
final class LogicalGraph {
    let options: StreamsBuilderOptions
    let root = GraphNode("root") { _, _ in }
    /// All operators in the order of their creation, including operators that the optimizer has removed.
    private(set) var nodes: [GraphNode] = []
    /// The groups of source nodes whose topics must have the same partition count.
    private var copartitionGroups: [[String]] = []
    /// The partition counts that the user set for repartition topics. The key is the name of the source node.
    var explicitPartitions: [String: Int32] = [:]
    private var generatedNames: [String] = []
    /// The generated names of stores, including the stores that the topology does not create.
    private var generatedStoreNames: [String] = []
    private var nextNumber = 0
    private var nextPriority = 0
    private var firstError: TopologyError?
    private var isSealed = false

    init(options: StreamsBuilderOptions) { self.options = options }

    deinit {
        for node in nodes + [root] { node.removeReferences() }
    }

    // MARK: Names

    /// Returns `given` plus `suffix`, or a generated name if `given` is nil. The name counter advances in both cases.
    @discardableResult
    func name(_ prefix: String, given: String? = nil, suffix: String = "") -> String {
        let generated = numbered(prefix)
        return given.map { $0 + suffix } ?? registerGeneratedName(generated)
    }

    private func numbered(_ prefix: String) -> String {
        let digits = String(nextNumber)
        nextNumber += 1
        return prefix + String(repeating: "0", count: max(10 - digits.count, 0)) + digits
    }

    /// Records that `name` contains the counter, and returns `name`.
    func registerGeneratedName(_ name: String) -> String {
        generatedNames.append(name)
        return name
    }

    /// Returns a generated name for a store. As in Kafka, `requiresExplicitNames` rejects that name even if the
    /// topology does not create the store, because a later operator could make the store necessary.
    ///
    /// - Parameter needsExplicitName: False if the store keeps no state across a restart.
    @discardableResult
    func storeName(_ prefix: String, needsExplicitName: Bool = true) -> String {
        let name = numbered(prefix + "STATE-STORE-")
        if needsExplicitName { generatedStoreNames.append(name) }
        return name
    }

    // MARK: Construction

    /// Records an error in the topology. `build` throws the first recorded error.
    func fail(_ message: String) { firstError = firstError ?? TopologyError(message) }

    func require(_ condition: Bool, _ message: @autoclosure () -> String) {
        if !condition { fail(message()) }
    }

    /// Returns an operator that has no parents yet.
    func makeNode(_ name: String, write: @escaping GraphNode.TopologyWriter) -> GraphNode {
        require(!isSealed, "Operator \(name) was added after build(). Use a new builder.")
        let node = GraphNode(name, write: write)
        nodes.append(node)
        return node
    }

    @discardableResult
    func add(
        _ name: String, after parents: [GraphNode], traits: GraphNode.Traits = [],
        write: @escaping GraphNode.TopologyWriter
    ) -> GraphNode {
        let node = makeNode(name, write: write)
        node.traits = traits
        for parent in parents { attach(node, to: parent) }
        return node
    }

    func attach(_ node: GraphNode, to parent: GraphNode) {
        guard parent === root || nodes.contains(where: { $0 === parent }) else {
            return fail("The inputs of \(node.name) belong to different builders. Use one builder.")
        }
        parent.addChild(node)
        node.priority = nextPriority
        nextPriority += 1
    }

    func copartition(_ sources: [String]) { copartitionGroups.append(sources) }

    func renameCopartitionedSource(_ old: String, to new: String) {
        copartitionGroups = copartitionGroups.map { $0.map { $0 == old ? new : $0 } }
    }

    // MARK: Building

    func build() throws -> Topology {
        if !isSealed, firstError == nil { optimize() }
        isSealed = true
        if let firstError { throw firstError }
        var topology = Topology()
        topology.processorWrapper = options.processorWrapper
        var written: Set<ObjectIdentifier> = []
        var ready = [root]
        while let index = ready.indices.min(by: { ready[$0].priority < ready[$1].priority }) {
            let node = ready.remove(at: index)
            try node.write(&topology, node)
            written.insert(ObjectIdentifier(node))
            ready += node.children.filter { child in
                child.parents.allSatisfy { written.contains(ObjectIdentifier($0)) }
            }
        }
        try addCopartitionGroups(to: &topology)
        if options.requiresExplicitNames { try checkNamesAreExplicit(in: topology) }
        return topology
    }

    private func checkNamesAreExplicit(in topology: Topology) throws {
        let derived = topology.stateNames.filter { generatedNames.contains(where: $0.hasPrefix) }
        let unnamed = Set(generatedStoreNames + derived).sorted()
        guard unnamed.isEmpty else {
            throw TopologyError(
                "requiresExplicitNames is set, but these stores and repartition topics have generated names: "
                    + "\(unnamed.joined(separator: ", ")). Name them with the parameters as, named or with."
            )
        }
    }

    private func addCopartitionGroups(to topology: inout Topology) throws {
        // A group can name a repartition topic that the optimizer has removed.
        let sources = Set(topology.sourceNames)
        for group in copartitionGroups {
            let members = group.filter(sources.contains)
            guard Set(members.compactMap { explicitPartitions[$0] }).count <= 1 else {
                throw TopologyError(
                    "The inputs \(Set(members).sorted()) of a join have different partition counts. "
                        + "Give all inputs the same count.")
            }
            try topology.copartition(sources: members)
        }
    }
}
