public import Model

/// The description of a streams group (KIP-1071): its topology, members and task assignments.
public struct StreamsGroupDescription: Hashable, Sendable {
    /// The tasks of one subtopology, identified by their partitions.
    public struct Tasks: Hashable, Sendable {
        public let subtopology: Identifier
        /// The partition numbers that identify the tasks, in ascending order.
        public let partitions: [Int32]

        public init(subtopology: Identifier, partitions: [Int32]) {
            self.subtopology = subtopology
            self.partitions = partitions
        }
    }

    /// The tasks assigned to a streams group member. Each list is sorted by subtopology.
    public struct Assignment: Hashable, Sendable {
        public let active: [Tasks]
        /// The standby tasks, which replicate the state of another member's active tasks.
        public let standby: [Tasks]
        /// The warm-up tasks, which restore state before they become active.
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
        /// The ID of the member's process. Members of one process share its local state on disk.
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

    /// A part of the topology that has one task per partition of its input topics.
    public struct Subtopology: Hashable, Sendable {
        public let id: Identifier
        /// The input topics that the user provides.
        public let sources: [Identifier]
        /// The internal repartition topics that the subtopology reads.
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
    /// Kafka's name of the group state, such as `Stable` or `NotReady`.
    public let state: String
    public let epoch: Int32
    public let targetEpoch: Int32
    public let topologyEpoch: Int32
    /// The subtopologies, sorted by ID. Empty until a member has sent the topology.
    public let subtopologies: [Subtopology]
    /// The members of the streams group, sorted by member ID.
    public let members: [Member]
    public let coordinator: NodeDescription

    /// The application's input topics, excluding its internal topics.
    public var sourceTopics: Set<Identifier> { Set(subtopologies.flatMap(\.sources)) }

    /// The input partitions of all active tasks, in ascending order.
    public var activePartitions: [TopicPartition] {
        var found: Set<TopicPartition> = []
        for tasks in members.flatMap(\.assignment.active) {
            // A member's assignment may refer to a subtopology that no longer exists.
            let part = subtopologies.first { $0.id == tasks.subtopology }
            for topic in (part?.sources ?? []) + (part?.repartitionSources ?? []) {
                found.formUnion(tasks.partitions.map { TopicPartition(topic, $0) })
            }
        }
        return found.sorted()
    }
}
