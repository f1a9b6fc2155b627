/// A topology for one application ID, divided into sub-topologies. Internal topic names include the application ID.
package struct TopologyPlan: Sendable {
    /// The sub-topologies that have tasks, ordered by ID. The IDs can have gaps, because global stores also take IDs.
    package let subtopologies: [Subtopology]
    /// One sub-topology that contains the nodes of all global stores, or nil if the topology has no global store.
    package let global: Subtopology?
    /// All sub-topologies merged into one, which the test driver runs in a single task, as Kafka's test driver does.
    package let merged: Subtopology

    package init(_ topology: Topology, applicationID: String) throws(TopologyError) {
        guard !topology.nodes.isEmpty else {
            throw TopologyError("The topology is empty. Add at least one source.")
        }
        let groups = topology.nodeGroups
        let definitions = try topology.wrappedStores()
        let copartitioning = CopartitionGroups(of: topology, applicationID: applicationID)
        func makeSubtopology(_ id: Int, _ nodes: [NodeDefinition]) -> Subtopology {
            Subtopology(
                id: id, nodes: nodes, definitions: definitions, topology: topology,
                copartitioning: copartitioning,
                applicationID: applicationID)
        }
        subtopologies = groups.indices.filter { !topology.isGlobal(groups[$0]) }.map {
            makeSubtopology($0, groups[$0])
        }
        let globalNodes = Array(groups.filter(topology.isGlobal).joined())
        global = globalNodes.isEmpty ? nil : makeSubtopology(-1, globalNodes)
        merged = makeSubtopology(
            0, topology.nodes.filter { node in !globalNodes.contains { $0.name == node.name } })
        for topic in merged.repartitionSourceTopics + merged.changelogTopics
        where topic.name.utf8.count > 249 {
            throw TopologyError(
                "The internal topic name \(topic.name) has more than 249 characters. Shorten the application ID or "
                    + "the name of the store or operator.")
        }
    }

    package func subtopology(_ id: Int) -> Subtopology? { subtopologies.first { $0.id == id } }

    /// Returns the offset reset policy of an input topic, or nil if the application's default applies.
    package func offsetReset(for topic: String) throws(TopologyError) -> SourceOffsetReset? {
        if merged.repartitionSourceTopics.contains(where: { $0.name == topic }) { return .earliest }
        guard case .source(_, let reset, _) = try merged.source(of: topic)?.role else { return nil }
        return reset
    }
}

/// A repartition or changelog topic, which the brokers create for the application.
package struct InternalTopic: Hashable, Sendable {
    package let name: String
    /// The explicit partition count, or nil if the group coordinator derives the count from the source topics.
    package let partitions: Int32?
    package let configs: [String: String]
}

/// The nodes that run together in one task, and their topics. Lists of topics are sorted by name, except for
/// the copartition groups.
package struct Subtopology: Sendable {
    package let id: Int
    /// The input topics that the sub-topology reads by name, excluding repartition topics.
    package let sourceTopics: [String]
    package let sourcePatterns: [String]
    package let repartitionSourceTopics: [InternalTopic]
    package let repartitionSinkTopics: [String]
    /// The changelog topics to create. The list excludes source topics that serve as changelogs.
    package let changelogTopics: [InternalTopic]
    /// The groups of input topics that must have the same partition count, in Kafka Streams' order. Each element of a
    /// group is one topic or one pattern.
    package let copartitionGroups: [[SourceTopics]]
    /// The stores, in the order in which their caches are flushed.
    package let stores: [StoreDescriptor]

    let nodes: [NodeDefinition]
    package let definitions: [String: ErasedStoreDefinition]
    let wrapper: (any ProcessorWrapper)?

    /// All input topics of the sub-topology, except for topics that only a pattern matches.
    package var inputTopics: [String] {
        (sourceTopics + repartitionSourceTopics.map(\.name)).sorted()
    }

    fileprivate init(
        id: Int, nodes: [NodeDefinition], definitions: [String: ErasedStoreDefinition],
        topology: Topology, copartitioning: CopartitionGroups, applicationID: String
    ) {
        func qualifiedTopicName(_ topic: String) -> String {
            topology.qualifiedName(of: topic, applicationID: applicationID)
        }
        self.id = id
        self.nodes = nodes.map { $0.renamingTopics(qualifiedTopicName) }
        self.definitions = definitions
        wrapper = topology.processorWrapper

        let inputs = Set(nodes.flatMap { $0.sourceTopics?.names ?? [] }).sorted()
        sourceTopics = inputs.filter { topology.internalTopics[$0] == nil }
        sourcePatterns = nodes.compactMap { $0.sourceTopics?.pattern }.sorted()
        repartitionSourceTopics = inputs.compactMap { name in
            topology.internalTopics[name].map {
                InternalTopic(
                    name: qualifiedTopicName(name), partitions: $0.partitions,
                    configs: Self.repartitionConfigs.merging($0.configs) { $1 })
            }
        }
        repartitionSinkTopics = Set(nodes.compactMap(\.sinkTopic)).filter {
            topology.internalTopics[$0] != nil
        }
        .map(qualifiedTopicName).sorted()

        var seen: Set<String> = []
        stores = nodes.flatMap { JavaHashOrder.sorted($0.stores) }.filter {
            seen.insert($0).inserted
        }
        .compactMap { name in
            definitions[name].map {
                StoreDescriptor(
                    $0.configuration, applicationID: applicationID,
                    sourceTopic: topology.sourceChangelogs[name].map(qualifiedTopicName))
            }
        }
        changelogTopics = stores.filter { !$0.usesSourceTopic }.compactMap { store in
            store.changelogTopic.map {
                InternalTopic(
                    name: $0, partitions: nil, configs: store.configuration.changelogConfigs)
            }
        }.sorted { $0.name < $1.name }
        copartitionGroups = copartitioning.groups(readBy: self.nodes)
    }

    /// Returns the source that reads `topic`. A source that names the topic takes precedence over a pattern source.
    func source(of topic: String) throws(TopologyError) -> NodeDefinition? {
        if let node = nodes.first(where: { $0.sourceTopics?.names.contains(topic) == true }) {
            return node
        }
        for node in nodes where try node.sourceTopics?.contains(topic) == true { return node }
        return nil
    }

    /// Returns true if a source reads `topic`, by name or by pattern.
    package func reads(_ topic: String) throws(TopologyError) -> Bool {
        try source(of: topic) != nil
    }

    /// Returns the elements of `topics` that a source reads, by name or by pattern.
    package func topicsRead(among topics: [String]) throws(TopologyError) -> [String] {
        var read: Set<String> = []
        for node in nodes { read.formUnion(try node.sourceTopics?.filter(topics) ?? []) }
        return topics.filter { read.contains($0) }
    }

    private static let repartitionConfigs = [
        "cleanup.policy": "delete", "message.timestamp.type": "CreateTime", "retention.ms": "-1",
        "segment.bytes": "52428800",
    ]
}

extension NodeDefinition {
    fileprivate func renamingTopics(_ rename: (String) -> String) -> NodeDefinition {
        var node = self
        switch role {
        case .source(.names(let names), let reset, let make):
            node.role = .source(.names(names.map(rename)), reset, make: make)
        case .sink(let topic, let make): node.role = .sink(topic: topic.map(rename), make: make)
        case .source(.pattern, _, _), .processor: break
        }
        return node
    }
}

extension Topology {
    /// The nodes grouped into connected components, ordered by first node. Processors that share a store are connected.
    var nodeGroups: [[NodeDefinition]] {
        var roots = Array(nodes.indices)
        func findGroupRoot(_ index: Int) -> Int {
            var index = index
            while roots[index] != index { index = roots[index] }
            return index
        }
        var nodeIndexes: [String: Int] = [:]
        var storeUsers: [String: Int] = [:]
        for (index, node) in nodes.enumerated() {
            for other in node.parents.compactMap({ nodeIndexes[$0] })
                + node.stores.compactMap({ storeUsers[$0] })
            {
                let (a, b) = (findGroupRoot(index), findGroupRoot(other))
                roots[max(a, b)] = min(a, b)
            }
            nodeIndexes[node.name] = index
            for store in node.stores { storeUsers[store] = index }
        }
        return Dictionary(grouping: nodes.indices, by: findGroupRoot).sorted { $0.key < $1.key }
            .map { $0.value.map { nodes[$0] } }
    }

    /// Returns the name that a topic has in the cluster. An internal topic's name starts with the application ID.
    func qualifiedName(of topic: String, applicationID: String) -> String {
        internalTopics[topic] == nil ? topic : "\(applicationID)-\(topic)"
    }

    func isGlobal(_ group: [NodeDefinition]) -> Bool {
        group.contains { globalSources.values.contains($0.name) }
    }
}
