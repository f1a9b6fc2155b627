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
        let request = StreamsGroupDescribeRequest(groupIDs: [id])
        do {
            return try await withCoordinator(of: id, "describing streams group \(id)") {
                node, remaining throws(ClientError) -> StreamsGroupDescription in
                let response = try await send(
                    request, to: .node(node.id), within: remaining
                ).message
                let group = try Self.onlyGroup(in: response.groups)
                try group.errorCode.check(group.errorMessage)
                return StreamsGroupDescription(group, coordinator: node)
            }
        } catch {
            throw error.explainingDisabledStreamsGroups
        }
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
