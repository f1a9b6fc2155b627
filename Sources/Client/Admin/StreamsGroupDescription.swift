public import Model

/// A group of an application of Kafka Streams (KIP-1071): what it processes, and who does it.
public struct StreamsGroupDescription: Hashable, Sendable {
    /// Partitions of one part of the topology.
    public struct Tasks: Hashable, Sendable {
        public let subtopology: Identifier
        /// Ascending.
        public let partitions: [Int32]

        public init(subtopology: Identifier, partitions: [Int32]) {
            self.subtopology = subtopology
            self.partitions = partitions
        }
    }

    /// What a member does: each list ascending by subtopology.
    public struct Assignment: Hashable, Sendable {
        public let active: [Tasks]
        /// Copies of another member's state.
        public let standby: [Tasks]
        /// Copies that are to be active soon.
        public let warmup: [Tasks]

        public init(active: [Tasks], standby: [Tasks] = [], warmup: [Tasks] = []) {
            self.active = active
            self.standby = standby
            self.warmup = warmup
        }
    }

    public struct Member: Hashable, Sendable {
        public let id: Identifier
        public let clientID: Identifier
        /// Members of one process share its disk.
        public let processID: Identifier
        public let epoch: Int32
        public let isClassic: Bool
        public let assignment: Assignment
        public let target: Assignment

        public init(
            id: Identifier, clientID: Identifier, processID: Identifier, epoch: Int32,
            isClassic: Bool,
            assignment: Assignment, target: Assignment
        ) {
            self.id = id
            self.clientID = clientID
            self.processID = processID
            self.epoch = epoch
            self.isClassic = isClassic
            self.assignment = assignment
            self.target = target
        }
    }

    /// A part of the topology whose tasks are assigned together: one for each partition of what it reads.
    public struct Subtopology: Hashable, Sendable {
        public let id: Identifier
        /// Topics of the user's.
        public let sources: [Identifier]
        /// Topics of the application's own.
        public let repartitionSources: [Identifier]
        public let changelogs: [Identifier]

        public init(
            id: Identifier, sources: [Identifier], repartitionSources: [Identifier] = [],
            changelogs: [Identifier] = []
        ) {
            self.id = id
            self.sources = sources
            self.repartitionSources = repartitionSources
            self.changelogs = changelogs
        }
    }

    public let id: Identifier
    /// As Kafka names it: `Stable`, `NotReady`, …
    public let state: String
    public let epoch: Int32
    public let targetEpoch: Int32
    public let topologyEpoch: Int32
    /// Ascending by id; empty as long as no member has told it.
    public let subtopologies: [Subtopology]
    /// Ascending by id.
    public let members: [Member]
    public let coordinator: NodeDescription

    public init(
        id: Identifier, state: String, epoch: Int32, targetEpoch: Int32, topologyEpoch: Int32,
        subtopologies: [Subtopology], members: [Member], coordinator: NodeDescription
    ) {
        self.id = id
        self.state = state
        self.epoch = epoch
        self.targetEpoch = targetEpoch
        self.topologyEpoch = topologyEpoch
        self.subtopologies = subtopologies
        self.members = members
        self.coordinator = coordinator
    }

    /// Topics that the application reads and has not made itself.
    public var sourceTopics: Set<Identifier> { Set(subtopologies.flatMap(\.sources)) }

    /// What members read for their active tasks, ascending.
    public var activePartitions: [TopicPartition] {
        var found: Set<TopicPartition> = []
        for tasks in members.flatMap(\.assignment.active) {
            // A member may know of a part that the topology has no more.
            let part = subtopologies.first { $0.id == tasks.subtopology }
            for topic in (part?.sources ?? []) + (part?.repartitionSources ?? []) {
                found.formUnion(tasks.partitions.map { TopicPartition(topic, $0) })
            }
        }
        return found.sorted()
    }
}
