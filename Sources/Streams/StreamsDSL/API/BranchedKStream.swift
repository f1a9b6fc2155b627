import StreamsCore

extension KStream {
    /// Splits the stream into branches (KIP-418). Each record goes to the first branch whose predicate returns true.
    ///
    ///     let orders = stream.split()
    ///     orders.branch { _, order in order?.isLarge == true }.to("large-orders")
    ///     orders.defaultBranch().to("small-orders")
    public func split(named: String? = nil) -> BranchedKStream<Key, Value> {
        BranchedKStream(self, name: graph.name("KSTREAM-BRANCH-", given: named))
    }
}

/// The branches of a stream. Without a default branch, the records that no branch accepts are dropped.
public struct BranchedKStream<Key, Value> {
    private final class BranchRoutes {
        var branches: [(child: String, accepts: @Sendable (Key?, Value?) throws -> Bool)] = []
        var hasDefault = false
    }

    private let splitter: KStream<Key, Value>
    private let routes: BranchRoutes

    fileprivate init(_ source: KStream<Key, Value>, name: String) {
        let routes = BranchRoutes()
        let node = source.graph.add(name, after: [source.node]) { topology, node in
            try topology.addOperator(name, parents: node.parentNames) {
                [branches = routes.branches] (context: ProcessorContext<Key, Value>) in
                { (record: StreamRecord<Key, Value>) in
                    for branch in branches where try branch.accepts(record.key, record.value) {
                        return try context.forward(record, to: branch.child)
                    }
                }
            }
        }
        self.routes = routes
        splitter = source.continuedStream(by: node, serdes: source.serdes)
    }

    /// Adds a branch for the records that `accepts` selects. `named` is appended to the name of the split.
    public func branch(
        named: String? = nil,
        @OperatorResult<Bool> _ accepts: @escaping @Sendable (Key?, Value?) throws -> Bool
    ) -> KStream<Key, Value> {
        let graph = splitter.graph
        let name = splitter.node.name + (named ?? String(routes.branches.count + 1))
        graph.require(
            !routes.hasDefault,
            "Branch \(name) follows the default branch. Add the default branch last.")
        graph.name(name)
        routes.branches.append((name, accepts))
        let node = graph.add(name, after: [splitter.node]) { topology, node in
            try topology.addPassThrough(
                name, parents: node.parentNames, of: StreamRecord<Key, Value>.self)
        }
        return splitter.continuedStream(by: node, serdes: splitter.serdes)
    }

    /// Adds the default branch, which receives all records that no other branch accepts.
    public func defaultBranch(named: String? = nil) -> KStream<Key, Value> {
        defer { routes.hasDefault = true }
        return branch(named: named ?? "0") { _, _ in true }
    }
}
