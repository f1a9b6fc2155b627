internal import InternalRecords
internal import Metadata
internal import Model

/// A topology resolved against cluster metadata: its tasks and its missing internal topics. Kafka's class
/// has the same name.
///
/// A subtopology has one task per partition of its largest input topic. The partition counts of internal topics are
/// derived from the inputs. A **repartition topic** matches the largest input of the subtopologies that write it,
/// unless the application specifies a count. **Copartitioned** topics have equal counts. A **changelog** has one
/// partition per task.
struct ConfiguredTopology: Equatable, Sendable {
    /// A subtopology with its number of tasks.
    struct ConfiguredSubtopology: Equatable, Sendable {
        let id: Identifier
        let taskCount: Int32
        let isStateful: Bool
    }

    /// The maximum number of tasks in a topology. A larger topology gets no assignment.
    static let tasksMax = 100_000

    let topologyEpoch: Int32
    /// The subtopologies, sorted by ID. Empty if `problem` is set.
    private(set) var subtopologies: [ConfiguredSubtopology] = []
    /// The partition count of each internal topic.
    private(set) var counts: [Identifier: Int32] = [:]
    /// The internal topics that do not exist yet, sorted by name.
    private(set) var missing: [StreamsInternalTopic] = []
    /// The reason why tasks cannot be assigned, or nil if they can.
    private(set) var problem: StreamsStatus?

    init(_ topology: StreamsGroupTopologyValue, _ image: MetadataImage) {
        topologyEpoch = topology.epoch
        let subtopologies = topology.subtopologies.sorted { $0.subtopologyID < $1.subtopologyID }
        do throws(StreamsStatus) {
            try checkSources(of: subtopologies, image)
            var sizes = InternalTopicPartitionCounter(subtopologies, image)
            try sizes.deriveRepartitionCounts()
            try sizes.copartition()
            sizes.deriveChangelogCounts()
            counts = sizes.partitionCounts
            try checkInternalTopics(subtopologies, image)
            self.subtopologies = try tasks(of: subtopologies, sizes)
        } catch {
            problem = error
        }
    }

    var isReady: Bool { problem == nil }

    /// The validated topology epoch to store in the group metadata record, or -1 if the topology is not ready.
    var validatedEpoch: Int32 { isReady ? topologyEpoch : -1 }

    private func checkSources(
        of subtopologies: [StreamsGroupTopologyValue.Subtopology], _ image: MetadataImage
    ) throws(StreamsStatus) {
        let missing = Set(subtopologies.flatMap(\.sourceTopics))
            .filter { image.topicID(named: $0) == nil }
        guard missing.isEmpty else {
            throw StreamsStatus(
                .missingSourceTopics, "Source topics \(Self.summary(of: missing)) are missing.")
        }
    }

    /// Throws if an internal topic has the wrong partition count or does not exist. Adds nonexistent topics to
    /// `missing`.
    private mutating func checkInternalTopics(
        _ subtopologies: [StreamsGroupTopologyValue.Subtopology], _ image: MetadataImage
    ) throws(StreamsStatus) {
        var wanted: [Identifier: StreamsInternalTopic] = [:]
        for topic in subtopologies.flatMap({ $0.repartitionSourceTopics + $0.changelogs }) {
            wanted[topic.name] = StreamsInternalTopic(
                topic, partitionCount: counts[topic.name] ?? 0)
        }
        var absent: [StreamsInternalTopic] = []
        for topic in wanted.values.sorted(by: { $0.name < $1.name }) {
            guard let found = image.topic(named: topic.name) else {
                absent.append(topic)
                continue
            }
            guard found.partitionCount == topic.partitionCount else {
                throw StreamsStatus(
                    .incorrectlyPartitionedTopics,
                    "Existing topic \(topic.name) has different number of partitions: expected "
                        + "\(topic.partitionCount), found \(found.partitionCount)")
            }
        }
        missing = absent
        guard absent.isEmpty else {
            throw StreamsStatus(
                .missingInternalTopics,
                "Internal topics are missing: \(Self.summary(of: Set(absent.map(\.name))))")
        }
    }

    private func tasks(
        of subtopologies: [StreamsGroupTopologyValue.Subtopology],
        _ sizes: InternalTopicPartitionCounter
    ) throws(StreamsStatus) -> [ConfiguredSubtopology] {
        let configured = subtopologies.map { part in
            ConfiguredSubtopology(
                id: part.subtopologyID, taskCount: sizes.maxPartitionCount(of: part.inputs) ?? 0,
                isStateful: !part.stateChangelogTopics.isEmpty)
        }
        guard configured.reduce(0, { $0 + Int($1.taskCount) }) <= Self.tasksMax else {
            throw StreamsStatus(
                .incorrectlyPartitionedTopics,
                "The topology has more than \(Self.tasksMax) tasks.")
        }
        return configured
    }

    /// Formats up to three names, followed by the number of remaining names.
    private static func summary(of names: Set<Identifier>) -> String {
        let list = names.sorted().prefix(3).joined(separator: ", ")
        return names.count > 3 ? list + " and \(names.count - 3) additional topics" : list
    }

    /// Throws INVALID_REQUEST if a member reports a task that does not exist in the topology.
    func check(_ owned: StreamsTasks?) throws(GroupRequestError) {
        guard isReady, let owned, !owned.isEmpty else { return }
        let counts = Dictionary(subtopologies.map { ($0.id, $0.taskCount) }) { first, _ in first }
        for task in owned.all.sorted() {
            guard let count = counts[task.subtopology] else {
                throw GroupRequestError(
                    .invalidRequest,
                    "Subtopology \(task.subtopology) does not exist in the topology.")
            }
            guard task.partition >= 0, task.partition < count else {
                throw GroupRequestError(
                    .invalidRequest,
                    "Task \(task.partition) for subtopology \(task.subtopology) is invalid. "
                        + "Number of tasks for this subtopology: \(count)")
            }
        }
    }
}

extension StreamsInternalTopic {
    fileprivate init(_ topic: StreamsGroupTopologyValue.TopicInfo, partitionCount: Int32) {
        self.init(
            name: topic.name, partitionCount: partitionCount,
            replicationFactor: topic.replicationFactor > 0 ? topic.replicationFactor : -1,
            configs: topic.topicConfigs.map { ($0.key, $0.value) })
    }
}
