internal import Bytes
internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for StreamsGroupDescribe (v0), which returns the topologies and members of streams groups (KIP-1071). A
/// client can request the rebalance history with a Martlet-specific tagged field.
enum StreamsGroupDescribeHandler {
    typealias Group = StreamsGroupDescribeResponse.DescribedGroup

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: StreamsGroupDescribeRequest = try scope.request()
        let context = scope.context
        let groups = scope.limitingRepeats(wire.groupIDs)
        let finish = { (described: [Group]) in
            var response = StreamsGroupDescribeResponse()
            response.groups = described
            context.respond(response)
        }
        guard scope.shard.context.servesStreamsGroups else {
            finish(groups.map { Group(errorCode: .unsupportedVersion, groupID: $0) })
            return
        }
        let wantsHistory = GroupHistory.isRequested(by: wire.unknownTaggedFields)
        let access = scope.access
        GroupCoordinatorQuery<Group>.run(on: scope.shard.coordinatorManager, groups) {
            index, error in
            Group(errorCode: error, groupID: groups[index])
        } query: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var described = Group(errorCode: error, groupID: group)
                if error == .none {
                    described.populate(coordinator.stateMachine.describeStreams(group))
                    guard access.canSee(topics: described.topicNames) else {
                        return reply(
                            Group(
                                errorCode: .topicAuthorizationFailed,
                                errorMessage: RequestAuthorizer.hiddenTopicsMessage, groupID: group)
                        )
                    }
                    if wire.includeAuthorizedOperations {
                        described.authorizedOperations = access.operations(onGroup: group)
                    }
                    described.unknownTaggedFields = GroupHistory.fields(
                        coordinator.stateMachine.history(of: group), isRequested: wantsHistory)
                }
                reply(described)
            }
        } finish: {
            finish($0)
        }
    }
}

extension StreamsGroupDescribeResponse.DescribedGroup {
    /// The names of all topics that appear in the group's description.
    fileprivate var topicNames: [Identifier] {
        (topology?.subtopologies ?? []).flatMap { part in
            part.sourceTopics + part.repartitionSinkTopics
                + (part.repartitionSourceTopics + part.stateChangelogTopics).map(\.name)
        }
    }

    fileprivate mutating func populate(_ found: DescribedStreamsGroup?) {
        guard let found else {
            errorCode = groupID.isEmpty ? .invalidGroupId : .groupIdNotFound
            errorMessage = "Group \(groupID) is not a streams group."
            return
        }
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        topology = found.topology.map { .init($0) }
        members = found.members.map { .init($0) }
    }
}

extension StreamsGroupDescribeResponse.Member {
    fileprivate init(_ member: DescribedStreamsGroup.Member) {
        self.init()
        memberID = member.id
        memberEpoch = member.epoch
        instanceID = member.instanceID
        rackID = member.rackID
        clientID = member.client.id
        clientHost = member.client.host
        topologyEpoch = member.topologyEpoch
        processID = member.processID
        userEndpoint = member.endpoint.map { .init(host: $0.host, port: $0.port) }
        clientTags = member.tags.map { .init(key: $0.name, value: $0.value) }
        assignment = .init(member.assigned)
        targetAssignment = .init(member.target)
    }
}

extension StreamsGroupDescribeResponse.Assignment {
    fileprivate init(_ tasks: StreamsTasks) {
        func taskIDs(_ tasks: Set<TaskID>) -> [StreamsGroupDescribeResponse.TaskIds] {
            tasks.sortedBySubtopology.map {
                .init(subtopologyID: $0.subtopology, partitions: $0.partitions)
            }
        }
        self.init(
            activeTasks: taskIDs(tasks.active), standbyTasks: taskIDs(tasks.standby),
            warmupTasks: taskIDs(tasks.warmup))
    }
}

extension StreamsGroupDescribeResponse.Topology {
    fileprivate init(_ topology: StreamsGroupTopologyValue) {
        func info(
            _ topics: [StreamsGroupTopologyValue.TopicInfo]
        ) -> [StreamsGroupDescribeResponse.TopicInfo] {
            topics.sorted { $0.name < $1.name }.map { topic in
                .init(
                    name: topic.name, partitions: topic.partitions,
                    replicationFactor: topic.replicationFactor,
                    topicConfigs: topic.topicConfigs.map {
                        .init(key: Identifier($0.key), value: Identifier($0.value))
                    })
            }
        }
        let parts = topology.subtopologies.sorted { $0.subtopologyID < $1.subtopologyID }
        self.init(
            epoch: topology.epoch,
            subtopologies: parts.map { part in
                .init(
                    subtopologyID: part.subtopologyID, sourceTopics: part.sourceTopics.sorted(),
                    repartitionSinkTopics: part.repartitionSinkTopics.sorted(),
                    stateChangelogTopics: info(part.stateChangelogTopics),
                    repartitionSourceTopics: info(part.repartitionSourceTopics))
            })
    }
}
