internal import InternalRecords
internal import Metadata
public import Model

/// A request to add partitions to one topic.
public struct PartitionIncrease: Sendable {
    public var topic: Identifier
    /// The new total partition count.
    public var count: Int32
    /// The manual replica assignment for each new partition, or nil for automatic placement.
    public var assignments: [[BrokerID]]?

    public init(topic: Identifier, count: Int32, assignments: [[BrokerID]]? = nil) {
        self.topic = topic
        self.count = count
        self.assignments = assignments
    }
}

extension Controller {
    /// Handles CreatePartitions (KIP-195). Each topic succeeds or fails independently.
    ///
    /// - Parameter isWithinQuota: Returns whether the client's mutation quota allows that many partitions (KIP-599).
    public mutating func createPartitions(
        _ topics: [PartitionIncrease], validateOnly: Bool,
        isWithinQuota: (Int) -> Bool = { _ in true }
    ) -> ControllerResult<[TopicResult<Void>]> {
        var draft = draft
        var placer = ReplicaPlacer(image.undrainedBrokers, random: &random)
        let named = DuplicateDetector(topics.map(\.topic))
        var results: [TopicResult<Void>] = []
        for topic in topics {
            let before = draft.image
            let count = draft.records.count
            do throws(ControllerError) {
                guard !named.isRepeated(topic.topic) else {
                    throw ControllerError(.invalidRequest, "Duplicate topic name.")
                }
                try checkIsNotMirrored(topic.topic)
                try addPartitions(topic, &placer, isWithinQuota, in: &draft)
                results.append(TopicResult(name: topic.topic, outcome: .success(())))
            } catch {
                draft.rollBack(to: before, count)
                results.append(TopicResult(name: topic.topic, outcome: .failure(error)))
            }
        }
        return ControllerResult(validateOnly ? [] : draft.records, results)
    }

    private func checkIsNotMirrored(_ name: Identifier) throws(ControllerError) {
        guard let state = image.topicID(named: name).flatMap(image.mirroredTopic)?.state,
            state.phase != .stopped
        else { return }
        throw ControllerError(
            .policyViolation,
            "Topic \(name) is a read-only copy in mirror \(state.mirrorName). Add the partitions "
                + "in the source cluster.")
    }

    func addPartitions(
        _ growth: PartitionIncrease, _ placer: inout ReplicaPlacer,
        _ isWithinQuota: (Int) -> Bool, in draft: inout MetadataDraft
    ) throws(ControllerError) {
        guard let topic = draft.image.topic(named: growth.topic) else {
            throw ControllerError(.unknownTopicOrPartition)
        }
        let present = topic.partitionCount
        let added = Int(growth.count) - present
        guard added != 0 else {
            throw ControllerError(.invalidPartitions, "Topic already has \(present) partition(s).")
        }
        guard added > 0 else {
            throw ControllerError(
                .invalidPartitions,
                "The topic \(growth.topic) currently has \(present) partition(s); "
                    + "\(growth.count) would not be an increase.")
        }
        guard !growth.topic.hasFixedPartitionCount else {
            throw ControllerError(
                .policyViolation,
                "Partitions cannot be added to \(growth.topic). The partition count determines where "
                    + "brokers look for the state that this topic stores, so they would lose that state. "
                    + "To spread the topic's load, reassign its partitions.")
        }
        guard draft.records.count + added <= recordsMax else { throw Self.tooManyPartitions }
        // During a reassignment, the replica list also contains the replicas that are being removed.
        let factor = topic.partition(0)?.targetReplicas.count ?? 1
        let replicas: [[BrokerID]]
        if let given = growth.assignments {
            replicas = try validatedAssignments(given, added: added, factor: factor, draft)
        } else {
            replicas = try place(added, factor, &placer)
        }
        guard isWithinQuota(added) else { throw Self.quotaExceeded }
        for (index, replicas) in replicas.enumerated() {
            try appendPartition(
                PartitionKey(topic.id, Int32(present + index)), replicas, in: &draft)
        }
    }

    private func validatedAssignments(
        _ assignments: [[BrokerID]], added: Int, factor: Int, _ draft: MetadataDraft
    ) throws(ControllerError) -> [[BrokerID]] {
        guard assignments.count == added else {
            throw ControllerError(
                .invalidReplicaAssignment,
                "Attempted to add \(added) additional partition(s), but only "
                    + "\(assignments.count) assignment(s) were specified.")
        }
        for replicas in assignments { try checkReplicas(replicas, factor: factor, draft) }
        return assignments
    }
}
