import StreamsCore

extension LogicalGraph {
    /// A group of repartition nodes that the optimizer can replace with a single repartition node after `origin`.
    private typealias RepartitionGroup = (origin: GraphNode, repartitions: [GraphNode])

    /// Applies the optimizations in the same order as Kafka, because the order affects which internal topics exist.
    func optimize() {
        // Kafka collects the repartition nodes to merge before it rewrites the graph, so this method does the same.
        let candidates = repartitionCandidates()
        mergeDuplicateSources()
        if options.optimizations.contains(.mergeRepartitionTopics) {
            for candidate in moveOriginsToMerges(candidates) { mergeRepartitions(candidate) }
        }
        if options.optimizations.contains(.singleStoreSelfJoin) { rewriteSelfJoins() }
    }

    private func mergeDuplicateSources() {
        var kept: [(node: GraphNode, topics: SourceTopics, reset: SourceOffsetReset?)] = []
        for node in root.children {
            guard case .source(var topics, let reset) = node.role else { continue }
            if case .names(let names) = topics { topics = .names(Set(names).sorted()) }
            guard let main = kept.first(where: { $0.topics == topics }) else {
                kept.append((node, topics, reset))
                continue
            }
            require(
                main.reset == reset,
                "\(main.node.name) and \(node.name) read the same topics with different offset reset policies. "
                    + "Give both sources the same policy.")
            for child in node.children {
                node.removeChild(child)
                main.node.addChild(child)
            }
            root.removeChild(node)
            renameCopartitionedSource(node.name, to: main.node.name)
        }
    }

    private func repartitionCandidates() -> [RepartitionGroup] {
        var candidates: [RepartitionGroup] = []
        for node in nodes {
            if node.traits.contains(.changesKey) { candidates.append((node, [])) }
            guard case .implicitRepartition = node.role else { continue }
            let origin = node.firstReachableNode(along: \.parents) {
                !$0.traits.isDisjoint(with: [.changesKey, .changesValue])
            }
            if let index = candidates.firstIndex(where: { $0.origin === origin }) {
                candidates[index].repartitions.append(node)
            }
        }
        return candidates
    }

    /// Combines the groups whose repartition nodes all follow a `merge` operator, and makes that operator their origin.
    private func moveOriginsToMerges(_ candidates: [RepartitionGroup]) -> [RepartitionGroup] {
        var moved: [RepartitionGroup] = []
        var replaced: [GraphNode] = []
        for merge in nodes where merge.traits.contains(.merges) {
            let upstream = candidates.filter { candidate in
                candidate.repartitions.allSatisfy { $0.ancestor(childOf: merge) != nil }
                    && merge.ancestor(childOf: candidate.origin) != nil
            }
            moved.append((merge, upstream.flatMap(\.repartitions)))
            replaced += upstream.map(\.origin)
        }
        return candidates.filter { kept in !replaced.contains { $0 === kept.origin } } + moved
    }

    private func mergeRepartitions(_ candidate: RepartitionGroup) {
        let origin = candidate.origin
        // Skip the repartition nodes that an earlier call has replaced. They are no longer descendants of the origin.
        let repartitions = candidate.repartitions.filter {
            $0.outputType == origin.outputType && $0.ancestor(childOf: origin) != nil
        }
        guard case .implicitRepartition(let recreate) = repartitions.first?.role else { return }
        let merged = recreate(self)
        merged.priority = origin.priority
        for repartition in repartitions {
            if let branch = repartition.ancestor(childOf: origin) {
                merged.addChild(branch)
                origin.removeChild(branch)
            }
            let parents = repartition.parents
            for child in repartition.children {
                for parent in parents { parent.addChild(child) }
                repartition.removeChild(child)
            }
            for parent in parents { parent.removeChild(repartition) }
            renameCopartitionedSource(repartition.name, to: merged.name)
        }
        origin.addChild(merged)
    }

    private func rewriteSelfJoins() {
        for node in nodes where node.parents.count == 1 {
            guard case .streamJoin(let rightWindow) = node.role else { continue }
            node.parents[0].removeChild(rightWindow)
            node.isSelfJoin = true
        }
    }
}

extension GraphNode {
    /// Returns the child of `node` through which this node descends from `node`. The result can be this node itself.
    fileprivate func ancestor(childOf node: GraphNode) -> GraphNode? {
        firstReachableNode(along: \.parents) { $0.isChild(of: node) }
    }
}
