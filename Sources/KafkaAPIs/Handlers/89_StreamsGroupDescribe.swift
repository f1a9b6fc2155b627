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
        let exchange = scope.exchange
        let groups = scope.limitingRepeats(wire.groupIDs)
        let finish = { (shown: [Group]) in
            var response = StreamsGroupDescribeResponse()
            response.groups = shown
            exchange.respond(response)
        }
        guard scope.shard.context.servesStreamsGroups else {
            finish(groups.map { Group(errorCode: .unsupportedVersion, groupID: $0) })
            return
        }
        let wantsHistory = GroupHistory.isAsked(by: wire.unknownTaggedFields)
        let access = scope.access
        GroupQuery<Group>.run(on: scope.shard.coordinatorManager, groups) { index, error in
            Group(errorCode: error, groupID: groups[index])
        } ask: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var shown = Group(errorCode: error, groupID: group)
                if error == .none {
                    shown.show(coordinator.mind.describeStreams(group))
                    guard access.canSee(topics: shown.topicNames) else {
                        return reply(
                            Group(
                                errorCode: .topicAuthorizationFailed,
                                errorMessage: Access.hiddenTopicsMessage, groupID: group))
                    }
                    if wire.includeAuthorizedOperations {
                        shown.authorizedOperations = access.operations(onGroup: group)
                    }
                    shown.unknownTaggedFields = GroupHistory.fields(
                        coordinator.mind.history(of: group), isAsked: wantsHistory)
                }
                reply(shown)
            }
        } finish: {
            finish($0)
        }
    }
}

extension StreamsGroupDescribeResponse.DescribedGroup {
    /// Every topic that the description names.
    fileprivate var topicNames: [Identifier] {
        (topology?.subtopologies ?? []).flatMap { part in
            part.sourceTopics + part.repartitionSinkTopics
                + (part.repartitionSourceTopics + part.stateChangelogTopics).map(\.name)
        }
    }

    fileprivate mutating func show(_ found: StreamsDescription?) {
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
    fileprivate init(_ member: StreamsDescription.Member) {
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
        func shown(_ tasks: Set<TaskID>) -> [StreamsGroupDescribeResponse.TaskIds] {
            tasks.inOrder.map { .init(subtopologyID: $0.subtopology, partitions: $0.partitions) }
        }
        self.init(
            activeTasks: shown(tasks.active), standbyTasks: shown(tasks.standby),
            warmupTasks: shown(tasks.warmup))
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
