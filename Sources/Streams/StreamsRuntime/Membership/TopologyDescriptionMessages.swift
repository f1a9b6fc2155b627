internal import Model
internal import StreamsCore
internal import WireMessages

extension StreamsGroupTopologyDescriptionUpdateRequest {
    /// Creates the request with which a member sends the description of its topology (KIP-1331).
    init(_ description: StreamsCore.TopologyDescription, from join: StreamsGroupHeartbeatRequest) {
        self.init(
            groupID: join.groupID, memberID: join.memberID, topologyEpoch: join.topology?.epoch ?? 0
        )
        for group in description.groups {
            let nodes = group.nodes.map(Self.wireNode)
            // The nodes of a global store are its source, followed by its processor.
            if group.isGlobal, let source = nodes.first, let processor = nodes.last {
                topologyDescription.globalStores.append(.init(source: source, processor: processor))
            } else {
                topologyDescription.subtopologies.append(
                    .init(subtopologyID: Identifier(String(group.id)), nodes: nodes))
            }
        }
    }

    private static func wireNode(_ node: StreamsCore.TopologyDescription.Node)
        -> TopologyDescriptionNode
    {
        var wire = TopologyDescriptionNode(
            name: node.name, successors: node.successors.map { Identifier($0) })
        switch node.kind {
        case .source(let topics):
            wire.nodeType = TopologyNodeType.source.rawValue
            if case .names(let names) = topics { wire.sourceTopics = names.map { Identifier($0) } }
        case .processor(let stores):
            wire.nodeType = TopologyNodeType.processor.rawValue
            wire.stores = stores.map { Identifier($0) }
        case .sink(let topic):
            wire.nodeType = TopologyNodeType.sink.rawValue
            wire.sinkTopic = topic.map { Identifier($0) }
        }
        return wire
    }
}
