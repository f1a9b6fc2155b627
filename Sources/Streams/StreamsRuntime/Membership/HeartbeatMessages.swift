internal import ClientRuntime
internal import Model
package import StreamsCore
package import WireMessages

// Conversions between the runtime's types and the messages of streams groups.

extension StreamsGroupHeartbeatRequest {
    /// Creates the request with which a thread joins the group.
    init(joining context: InstanceContext, thread index: Int) throws {
        self.init()
        let options = context.settings.runtime
        groupID = Identifier(context.settings.applicationID)
        memberID = context.memberID(ofThread: index)
        processID = Identifier(context.processID)
        rackID = context.settings.consumer.rack.isEmpty ? nil : context.settings.consumer.rack
        rebalanceTimeoutMs = Int32(clamping: options.maxPollInterval.inMilliseconds)
        userEndpoint = options.applicationServer.map { .init(host: $0.host, port: $0.port) }
        clientTags = Self.keyValuePairs(options.clientTags)
        topology = .init(
            epoch: 0,
            subtopologies: try context.plan.subtopologies.map {
                try Self.wireSubtopology($0, context)
            })
        setOwnedTasks([:])
    }

    private static func wireSubtopology(_ part: StreamsCore.Subtopology, _ context: InstanceContext)
        throws
        -> Subtopology
    {
        let repartitions = part.repartitionSourceTopics.map(\.name)
        // The brokers do not support patterns, so the request lists topic names.
        let sources = (context.declaredTopics[part.id] ?? []).filter { !repartitions.contains($0) }
        func topicInfo(_ topic: StreamsCore.InternalTopic) -> TopicInfo {
            TopicInfo(
                name: Identifier(topic.name), partitions: topic.partitions ?? 0,
                replicationFactor: context.settings.runtime.replicationFactor ?? -1,
                topicConfigs: keyValuePairs(topic.configs))
        }
        // The coordinator assigns standby and warm-up tasks only to a sub-topology that has a changelog. As in Kafka
        // Streams, the list therefore includes the source topics that serve as changelogs.
        let sourceChangelogs = Set(
            part.stores.filter(\.usesSourceTopic).compactMap(\.changelogTopic)
        )
        .map {
            TopicInfo(
                name: Identifier($0), partitions: 0,
                replicationFactor: context.settings.runtime.replicationFactor ?? -1,
                topicConfigs: [])
        }
        let changelogs = part.changelogTopics.map(topicInfo) + sourceChangelogs
        return try Subtopology(
            subtopologyID: Identifier(String(part.id)),
            sourceTopics: sources.map { Identifier($0) },
            sourceTopicRegex: [], stateChangelogTopics: changelogs.sorted { $0.name < $1.name },
            repartitionSinkTopics: part.repartitionSinkTopics.map { Identifier($0) },
            repartitionSourceTopics: part.repartitionSourceTopics.map(topicInfo),
            copartitionGroups: part.copartitionGroups.map {
                try CopartitionGroup($0, sources: sources, repartitions: repartitions)
            })
    }

    private static func keyValuePairs(_ values: [String: String]) -> [KeyValue] {
        values.sorted { $0.key < $1.key }.map {
            KeyValue(key: Identifier($0.key), value: Identifier($0.value))
        }
    }

    mutating func setOwnedTasks(_ tasks: TaskAssignment) {
        func taskIDs(_ role: TaskRole) -> [TaskIds] {
            Dictionary(grouping: tasks.filter { $0.value == role }.keys, by: \.subtopology)
                .sorted { $0.key < $1.key }
                .map {
                    TaskIds(
                        subtopologyID: Identifier(String($0.key)),
                        partitions: $0.value.map(\.partition).sorted())
                }
        }
        (activeTasks, standbyTasks, warmupTasks) = (
            taskIDs(.active), taskIDs(.standby), taskIDs(.warmup)
        )
    }

    mutating func setTaskOffsets(_ tasks: [TaskOffsets]) {
        func taskOffset(_ task: StreamTaskID, _ offset: Int64) -> TaskOffset {
            TaskOffset(
                subtopologyID: Identifier(String(task.subtopology)), partition: task.partition,
                offset: offset)
        }
        taskOffsets = tasks.map { taskOffset($0.task, $0.offset) }
        taskEndOffsets = tasks.compactMap { sums in sums.endOffset.map { taskOffset(sums.task, $0) }
        }
    }
}

extension StreamsGroupHeartbeatRequest.CopartitionGroup {
    /// Converts a group to indexes into the sub-topology's topic lists. The indexes keep the order of the group,
    /// because a Kafka broker compares the order.
    package init(_ group: [SourceTopics], sources: [String], repartitions: [String]) throws {
        func indexes(in topics: [String]) throws -> [Int16] {
            var seen: Set<Int> = []
            return try group.flatMap { input in
                try topics.indices.filter {
                    try input.contains(topics[$0]) && seen.insert($0).inserted
                }
            }.map(Int16.init(clamping:))
        }
        try self.init(
            sourceTopics: indexes(in: sources), sourceTopicRegex: [],
            repartitionSourceTopics: indexes(in: repartitions))
    }
}

extension StreamsGroupHeartbeatResponse {
    /// The member's task assignment, or nil if the assignment has not changed.
    var assignment: TaskAssignment? {
        guard activeTasks != nil else { return nil }
        return TaskAssignment(
            activeStandbyAndWarmup: [activeTasks, standbyTasks, warmupTasks].map {
                ($0 ?? []).map { ($0.subtopologyID, $0.partitions) }
            })
    }

    /// The partitions of each host, or nil if they have not changed. The response has one entry per thread.
    var hosts: [HostAssignment]? {
        guard let partitionsByUserEndpoint else { return nil }
        var hosts: [HostInfo: HostAssignment] = [:]
        for entry in partitionsByUserEndpoint {
            let address = HostInfo(host: entry.userEndpoint.host, port: entry.userEndpoint.port)
            var host = hosts[address] ?? HostAssignment(host: address)
            for topic in entry.activePartitions {
                host.activePartitions[topic.topic.text, default: []].formUnion(topic.partitions)
            }
            for topic in entry.standbyPartitions {
                host.standbyPartitions[topic.topic.text, default: []].formUnion(topic.partitions)
            }
            hosts[address] = host
        }
        return hosts.values.sorted { $0.host < $1.host }
    }
}

extension StreamsGroupDescribeResponse {
    /// Returns the epoch and the current assignment of a member.
    func member(_ id: Identifier) -> (epoch: Int32, assignment: TaskAssignment)? {
        guard let member = groups.first?.members.first(where: { $0.memberID == id }) else {
            return nil
        }
        let lists = [
            member.assignment.activeTasks, member.assignment.standbyTasks,
            member.assignment.warmupTasks,
        ]
        let tasks = lists.map { $0.map { ($0.subtopologyID, $0.partitions) } }
        return (member.memberEpoch, TaskAssignment(activeStandbyAndWarmup: tasks))
    }
}

extension TaskAssignment {
    /// Combines the task lists of a response. A sub-topology ID that is not a number becomes -1, which the thread
    /// rejects.
    fileprivate init(activeStandbyAndWarmup lists: [[(Identifier, [Int32])]]) {
        self.init()
        for (role, list) in zip([TaskRole.active, .standby, .warmup], lists).reversed() {
            for (subtopology, partitions) in list {
                for partition in partitions where partition >= 0 {
                    self[
                        StreamTaskID(subtopology: Int(subtopology.text) ?? -1, partition: partition)
                    ] = role
                }
            }
        }
    }
}
