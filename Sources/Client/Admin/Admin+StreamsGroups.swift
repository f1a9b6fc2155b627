public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Describes a streams group.
    ///
    /// - Throws: `refused(groupIdNotFound)` if the group does not exist.
    public func describeStreamsGroup(
        _ id: Identifier
    ) async throws(ClientError) -> StreamsGroupDescription {
        var request = StreamsGroupDescribeRequest()
        request.groupIDs = [id]
        let asked = request
        do {
            return try await atCoordinator(of: id, "describing streams group \(id)") {
                node, left throws(ClientError) -> StreamsGroupDescription in
                let answer = try await ask(asked, of: .node(node.id), within: left).message
                guard let group = answer.groups.first else {
                    throw .refused(.unknownServerError, message: "The response contains no group.")
                }
                try group.errorCode.check(group.errorMessage)
                return StreamsGroupDescription(group, coordinator: node)
            }
        } catch {
            throw error.ofStreamsGroups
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
    fileprivate init(_ told: StreamsGroupDescribeResponse.Assignment) {
        func tasks(
            _ list: [StreamsGroupDescribeResponse.TaskIds]
        ) -> [StreamsGroupDescription.Tasks] {
            list.map {
                StreamsGroupDescription.Tasks(
                    subtopology: $0.subtopologyID, partitions: $0.partitions.sorted())
            }.sorted { $0.subtopology < $1.subtopology }
        }
        self.init(
            active: tasks(told.activeTasks), standby: tasks(told.standbyTasks),
            warmup: tasks(told.warmupTasks))
    }
}
