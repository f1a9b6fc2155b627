public import InternalRecords
internal import Metadata
public import Model

/// The description of a streams group in a StreamsGroupDescribe response.
public struct DescribedStreamsGroup: Equatable, Sendable {
    public struct Member: Equatable, Sendable {
        public let id: Identifier
        public let instanceID: Identifier?
        public let rackID: Identifier?
        public let epoch: Int32
        public let client: GroupClientInfo
        public let topologyEpoch: Int32
        public let processID: Identifier
        public let endpoint: StreamsEndpoint?
        public let tags: [(name: Identifier, value: Identifier)]
        public let assigned: StreamsTasks
        public let target: StreamsTasks
        public let progress: StreamsTaskProgress

        public static func == (a: Self, b: Self) -> Bool {
            a.id == b.id && a.epoch == b.epoch && a.client == b.client && a.assigned == b.assigned
                && a.target == b.target && a.endpoint == b.endpoint
                && a.progress.offsets == b.progress.offsets
                && a.progress.endOffsets == b.progress.endOffsets
                && a.tags.elementsEqual(b.tags) { $0 == $1 }
        }
    }

    /// The name of the task assignor, which is the same for all groups.
    public static let assignorName = "sticky"

    public let state: String
    public let epoch: Int32
    public let targetEpoch: Int32
    /// The group's topology, including the partition counts of internal topics if they are known.
    public let topology: StreamsGroupTopologyValue?
    public let members: [Member]

    init(_ group: StreamsGroup, progress: [Identifier: StreamsTaskProgress], _ image: MetadataImage)
    {
        state = group.state
        epoch = group.epoch
        targetEpoch = group.targetEpoch
        topology = group.topology.map { $0.withPartitionCounts(by: ConfiguredTopology($0, image)) }
        members = group.sortedMembers.map { member in
            Member(
                id: member.id, instanceID: member.instanceID, rackID: member.rackID,
                epoch: member.epoch, client: member.client, topologyEpoch: member.topologyEpoch,
                processID: member.processID, endpoint: member.endpoint,
                tags: member.tags.sorted { $0.key < $1.key }.map { ($0.key, $0.value) },
                assigned: member.assigned, target: group.target[member.id] ?? StreamsTasks(),
                progress: progress[member.id] ?? StreamsTaskProgress())
        }
    }
}

extension StreamsGroupTopologyValue {
    fileprivate func withPartitionCounts(by plan: ConfiguredTopology) -> Self {
        var described = self
        func size(_ topics: inout [TopicInfo]) {
            for index in topics.indices {
                topics[index].partitions = plan.counts[topics[index].name] ?? 0
            }
        }
        guard plan.isReady else { return self }
        for index in described.subtopologies.indices {
            size(&described.subtopologies[index].repartitionSourceTopics)
            size(&described.subtopologies[index].stateChangelogTopics)
        }
        return described
    }
}

extension StreamsGroup {
    /// Returns the partitions served at each member's endpoint, for interactive queries. Members without an endpoint
    /// are omitted.
    func endpoints(_ image: MetadataImage) -> [EndpointPartitions] {
        sortedMembers.compactMap { member in
            member.endpoint.map {
                EndpointPartitions(
                    endpoint: $0, active: inputs(of: member.assigned.active, image),
                    standby: inputs(
                        of: member.assigned.standby.union(member.assigned.warmup), image)
                )
            }
        }
    }

    /// Returns the input partitions of `tasks`, sorted by topic name.
    private func inputs(
        of tasks: Set<TaskID>, _ image: MetadataImage
    ) -> [EndpointPartitions.Topic] {
        var found: [Identifier: Set<Int32>] = [:]
        for part in topology?.subtopologies ?? [] {
            let partitions = tasks.filter { $0.subtopology == part.subtopologyID }.map(\.partition)
            guard !partitions.isEmpty else { continue }
            for topic in part.inputs {
                let count = image.topic(named: topic)?.partitionCount ?? 0
                found[topic, default: []].formUnion(partitions.filter { $0 < count })
            }
        }
        return found.filter { !$0.value.isEmpty }.sorted { $0.key < $1.key }
            .map { ($0.key, $0.value.sorted()) }
    }
}
