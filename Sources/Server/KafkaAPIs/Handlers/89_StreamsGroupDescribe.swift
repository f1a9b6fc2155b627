internal import Bytes
internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for StreamsGroupDescribe (v0 and v1), which returns the topologies and members of streams groups
/// (KIP-1071). A client can request the rebalance history with an extension field.
///
/// - v1: adds the assignor's name (KIP-1357) and the topology description (KIP-1331).
enum StreamsGroupDescribeHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: StreamsGroupDescribeRequest = try scope.request()
        scope.describeGroups(
            request, into: \.groups, isSupported: scope.shard.coordinatorManager.servesStreamsGroups
        ) { group, coordinator in
            guard let found = coordinator.stateMachine.describeStreams(group.groupID) else {
                return group.setNotFound(asGroupOfType: "streams", in: coordinator)
            }
            group.populate(found)
            if request.includeTopologyDescription {
                group.setTopologyDescription(
                    coordinator.stateMachine.topologyDescription(ofStreams: group.groupID))
            }
        }
    }
}

extension StreamsGroupDescribeRequest: GroupDescribeRequest {}

extension StreamsGroupDescribeResponse.DescribedGroup: GroupDescription {
    var topicNames: [Identifier] {
        let topics = (topology?.subtopologies ?? []).flatMap { part in
            part.sourceTopics + part.repartitionSinkTopics
                + (part.repartitionSourceTopics + part.stateChangelogTopics).map(\.name)
        }
        guard let description = topologyDescription else { return topics }
        // Only the description names the application's output topics and global topics.
        let nodes =
            description.subtopologies.flatMap(\.nodes)
            + description.globalStores.flatMap { [$0.source, $0.processor] }
        // The description names a repartition topic without the application's prefix.
        let known = Set(topics)
        let described = nodes.flatMap(\.sourceTopics) + nodes.compactMap(\.sinkTopic)
        return topics + described.filter { !known.contains(Identifier("\(groupID)-\($0)")) }
    }

    /// Sets the description and its status. `stored` has the layout that `StreamsTopologyDescriptionHandler` encodes,
    /// which is the same in both APIs.
    fileprivate mutating func setTopologyDescription(_ stored: SharedBytes?) {
        guard let stored else {
            topologyDescriptionStatus = TopologyDescriptionStatus.notStored.rawValue
            return
        }
        var reader = ByteReader(stored)
        do {
            topologyDescription = try .init(from: &reader, version: 1)
            topologyDescriptionStatus = TopologyDescriptionStatus.available.rawValue
        } catch {
            topologyDescriptionStatus = TopologyDescriptionStatus.error.rawValue
        }
    }

    fileprivate mutating func populate(_ found: DescribedStreamsGroup) {
        groupState = found.state
        groupEpoch = found.epoch
        assignmentEpoch = found.targetEpoch
        assignorName = DescribedStreamsGroup.assignorName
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
        taskOffsets = member.progress.offsets.map { .init($0) }
        taskEndOffsets = member.progress.endOffsets.map { .init($0) }
        assignment = .init(member.assigned)
        targetAssignment = .init(member.target)
    }
}

extension StreamsGroupDescribeResponse.TaskOffset {
    fileprivate init(_ reported: StreamsTaskOffset) {
        self.init(
            subtopologyID: reported.task.subtopology, partition: reported.task.partition,
            offset: reported.offset)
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
