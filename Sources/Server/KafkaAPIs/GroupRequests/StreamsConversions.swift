internal import Groups
internal import InternalRecords
internal import Model
internal import WireMessages

// Conversions between the streams group wire messages and the group coordinator's types.

extension StreamsHeartbeat {
    typealias Wire = StreamsGroupHeartbeatRequest

    init(_ wire: Wire, version: Int16, from client: GroupClientInfo) {
        self.init(wire.groupID)
        memberID = wire.memberID
        epoch = wire.memberEpoch
        endpointEpoch = wire.endpointInformationEpoch
        self.client = client
        requestsShutdown = wire.shutdownApplication
        instanceID = wire.instanceID
        rackID = wire.rackID
        rebalanceTimeout =
            wire.rebalanceTimeoutMs < 0 ? nil : .milliseconds(wire.rebalanceTimeoutMs)
        topology = wire.topology.map { StreamsGroupTopologyValue($0) }
        processID = wire.processID
        endpoint = wire.userEndpoint.map { StreamsEndpoint(host: $0.host, port: $0.port) }
        tags = wire.clientTags.map { tags in
            Dictionary(tags.map { ($0.key, $0.value) }) { _, last in last }
        }
        supportsMissingTagsStatus = version >= 1
        supportsTaskOffsets = version >= 1
        taskOffsets = wire.taskOffsets?.map(Self.offset)
        taskEndOffsets = wire.taskEndOffsets?.map(Self.offset)
        let kinds = [wire.activeTasks, wire.standbyTasks, wire.warmupTasks]
        isOwnedIncomplete = kinds.contains { $0 == nil } && kinds.contains { $0 != nil }
        if let active = wire.activeTasks, let standby = wire.standbyTasks,
            let warmup = wire.warmupTasks
        {
            owned = StreamsTasks(
                active: Self.tasks(active), standby: Self.tasks(standby),
                warmup: Self.tasks(warmup))
        }
    }

    private static func offset(_ wire: Wire.TaskOffset) -> StreamsTaskOffset {
        StreamsTaskOffset(task: TaskID(wire.subtopologyID, wire.partition), offset: wire.offset)
    }

    private static func tasks(_ ids: [Wire.TaskIds]) -> Set<TaskID> {
        Set(ids.map { (subtopology: $0.subtopologyID, partitions: $0.partitions) })
    }
}

extension StreamsGroupTopologyValue {
    fileprivate init(_ wire: StreamsGroupHeartbeatRequest.Topology) {
        func info(_ topics: [StreamsGroupHeartbeatRequest.TopicInfo]) -> [TopicInfo] {
            topics.map { topic in
                TopicInfo(
                    name: topic.name, partitions: topic.partitions,
                    replicationFactor: topic.replicationFactor,
                    topicConfigs: topic.topicConfigs.map {
                        .init(key: $0.key.text, value: $0.value.text)
                    })
            }
        }
        let parts = wire.subtopologies.map { part in
            Subtopology(
                subtopologyID: part.subtopologyID, sourceTopics: part.sourceTopics,
                sourceTopicRegex: part.sourceTopicRegex,
                stateChangelogTopics: info(part.stateChangelogTopics),
                repartitionSinkTopics: part.repartitionSinkTopics,
                repartitionSourceTopics: info(part.repartitionSourceTopics),
                copartitionGroups: part.copartitionGroups.map {
                    .init(
                        sourceTopics: $0.sourceTopics, sourceTopicRegex: $0.sourceTopicRegex,
                        repartitionSourceTopics: $0.repartitionSourceTopics)
                })
        }
        self.init(epoch: wire.epoch, subtopologies: parts)
    }
}

extension [StreamsGroupHeartbeatResponse.TaskIds] {
    init(_ tasks: Set<TaskID>) {
        self = tasks.sortedBySubtopology.map {
            .init(subtopologyID: $0.subtopology, partitions: $0.partitions)
        }
    }
}

extension StreamsGroupHeartbeatResponse.EndpointToPartitions {
    init(_ found: EndpointPartitions) {
        func topics(
            _ topics: [EndpointPartitions.Topic]
        ) -> [StreamsGroupHeartbeatResponse.TopicPartition] {
            topics.map { .init(topic: $0.name, partitions: $0.partitions) }
        }
        self.init(
            userEndpoint: .init(host: found.endpoint.host, port: found.endpoint.port),
            activePartitions: topics(found.active), standbyPartitions: topics(found.standby))
    }
}
