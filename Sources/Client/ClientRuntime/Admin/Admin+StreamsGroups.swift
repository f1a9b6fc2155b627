public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Describes a streams group.
    ///
    /// - Throws: `rejected(groupIdNotFound)` if the group does not exist.
    public func describeStreamsGroup(
        _ id: Identifier
    ) async throws(ClientError) -> StreamsGroupDescription {
        let (group, coordinator) = try await describe(streamsGroup: id, includesTopology: false)
        return StreamsGroupDescription(group, coordinator: coordinator)
    }

    /// Describes many streams groups in one attempt, and omits the groups that need `describeStreamsGroup`.
    public func describeStreamsGroups(
        _ ids: [Identifier]
    ) async -> [Identifier: StreamsGroupDescription] {
        await sendToCoordinators(of: ids) { ids, node, limit throws(ClientError) in
            let request = StreamsGroupDescribeRequest(groupIDs: ids)
            let response = try await send(request, to: .node(node.id), within: limit).message
            return response.groups.reduce(into: [:]) {
                $0[$1.groupID] = $1.errorCode.result(StreamsGroupDescription($1, coordinator: node))
            }
        }
    }

    /// Returns the topology description that the members of a streams group have sent to the broker (KIP-1331), or nil
    /// if the broker has no description. The caller needs DESCRIBE on the group and on all topics in the description.
    ///
    /// - Throws: `rejected(groupIdNotFound)` if the group does not exist, `unsupportedVersion` if the broker is older
    ///   than Kafka 4.4, and `rejected(unknownServerError)` if the broker could not read the description.
    public func describeStreamsTopology(
        _ id: Identifier
    ) async throws(ClientError) -> StreamsTopologyDescription? {
        let group = try await describe(streamsGroup: id, includesTopology: true).group
        guard TopologyDescriptionStatus(rawValue: group.topologyDescriptionStatus) != .error else {
            throw .rejected(
                .unknownServerError,
                message:
                    "The broker could not read the topology description of streams group \(id).")
        }
        return group.topologyDescription.map { StreamsTopologyDescription($0) }
    }

    private func describe(
        streamsGroup id: Identifier, includesTopology: Bool
    ) async throws(ClientError) -> (
        group: StreamsGroupDescribeResponse.DescribedGroup, coordinator: NodeDescription
    ) {
        typealias Found = (
            group: StreamsGroupDescribeResponse.DescribedGroup, coordinator: NodeDescription
        )
        let request = StreamsGroupDescribeRequest(
            groupIDs: [id], includeTopologyDescription: includesTopology)
        do {
            return try await withCoordinator(of: id, "describing streams group \(id)") {
                node, remaining throws(ClientError) -> Found in
                let response = try await send(
                    request, to: .node(node.id), versions: (includesTopology ? 1 : 0)...1,
                    within: remaining
                ).message
                let group = try Self.onlyGroup(in: response.groups)
                try group.errorCode.check(group.errorMessage)
                return (group, node)
            }
        } catch {
            throw includesTopology ? error : error.explainingDisabledStreamsGroups
        }
    }
}

extension StreamsTopologyDescription {
    fileprivate init(_ wire: StreamsGroupDescribeResponse.TopologyDescription) {
        func node(_ wire: StreamsGroupDescribeResponse.TopologyDescriptionNode) -> Node {
            let kind: Node.Kind =
                switch TopologyNodeType(rawValue: wire.nodeType) {
                case .source: .source(topics: wire.sourceTopics)
                case .sink: .sink(topic: wire.sinkTopic)
                case .processor, nil: .processor(stores: wire.stores)
                }
            return Node(name: wire.name, kind: kind, successors: wire.successors.map(\.text))
        }
        self.init(
            subtopologies: wire.subtopologies.map {
                Subtopology(id: $0.subtopologyID, nodes: $0.nodes.map(node))
            },
            globalStores: wire.globalStores.map {
                GlobalStore(source: node($0.source), processor: node($0.processor))
            })
    }
}

extension StreamsGroupDescription {
    fileprivate init(
        _ group: StreamsGroupDescribeResponse.DescribedGroup, coordinator: NodeDescription
    ) {
        let parts = group.topology?.subtopologies ?? []
        let members = group.members.map { member in
            Member(
                id: member.memberID, clientID: member.clientID, processID: member.processID,
                epoch: member.memberEpoch, isClassic: member.isClassic,
                assignment: Assignment(member.assignment),
                target: Assignment(member.targetAssignment))
        }
        self.init(
            id: group.groupID, state: group.groupState, epoch: group.groupEpoch,
            targetEpoch: group.assignmentEpoch, topologyEpoch: group.topology?.epoch ?? -1,
            subtopologies: parts.map { part in
                Subtopology(
                    id: part.subtopologyID, sources: part.sourceTopics,
                    repartitionSources: part.repartitionSourceTopics.map(\.name),
                    changelogs: part.stateChangelogTopics.map(\.name))
            }.sorted { $0.id < $1.id },
            members: members.sorted { $0.id < $1.id }, coordinator: coordinator)
    }
}

extension StreamsGroupDescription.Assignment {
    fileprivate init(_ reported: StreamsGroupDescribeResponse.Assignment) {
        func tasks(
            _ list: [StreamsGroupDescribeResponse.TaskIds]
        ) -> [StreamsGroupDescription.Tasks] {
            list.map {
                StreamsGroupDescription.Tasks(
                    subtopology: $0.subtopologyID, partitions: $0.partitions.sorted())
            }.sorted { $0.subtopology < $1.subtopology }
        }
        self.init(
            active: tasks(reported.activeTasks), standby: tasks(reported.standbyTasks),
            warmup: tasks(reported.warmupTasks))
    }
}
