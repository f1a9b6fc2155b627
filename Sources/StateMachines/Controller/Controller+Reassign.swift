internal import InternalRecords
public import Metadata
public import Model

/// A request to reassign the replicas of one partition (KIP-455).
public struct ReassignmentRequest: Sendable {
    public var partition: TopicPartition
    /// The target replicas, or nil to cancel the reassignment in progress.
    public var target: [BrokerID]?

    public init(_ partition: TopicPartition, to target: [BrokerID]?) {
        self.partition = partition
        self.target = target
    }
}

/// The result of one reassignment request.
public struct ReassignmentResult: Sendable {
    public let partition: TopicPartition
    /// The error, or nil if the reassignment was started, completed or cancelled as requested.
    public let error: ControllerError?

    public init(partition: TopicPartition, error: ControllerError?) {
        self.partition = partition
        self.error = error
    }
}

extension Controller {
    /// Starts, replaces or cancels reassignments, each independently. A reassignment completes when the leader reports
    /// through `alterPartitions` that the new replicas are in sync.
    ///
    /// - Parameters:
    ///   - mayChangeFactor: Whether a reassignment may change the replication factor.
    ///   - admitReplicas: Receives the brokers that gain a replica through a valid reassignment, and throws to reject
    ///     that reassignment.
    public func reassign(
        _ requests: [ReassignmentRequest], mayChangeFactor: Bool,
        admitReplicas: ([BrokerID]) throws(ControllerError) -> Void = { _ in }
    ) -> ControllerResult<[ReassignmentResult]> {
        var draft = draft
        var results: [ReassignmentResult] = []
        for request in requests {
            var failure: ControllerError?
            do throws(ControllerError) {
                guard draft.records.count < recordsMax else { throw Self.tooManyPartitions }
                try apply(request, mayChangeFactor: mayChangeFactor, admitReplicas, in: &draft)
            } catch {
                failure = error
            }
            results.append(ReassignmentResult(partition: request.partition, error: failure))
        }
        return ControllerResult(draft.records, results)
    }

    private func apply(
        _ request: ReassignmentRequest, mayChangeFactor: Bool,
        _ admitReplicas: ([BrokerID]) throws(ControllerError) -> Void, in draft: inout MetadataDraft
    ) throws(ControllerError) {
        let name = request.partition
        guard let topic = draft.image.topic(named: name.topic) else {
            throw ControllerError(
                .unknownTopicOrPartition, "Unable to find a topic named \(name.topic).")
        }
        guard let partition = topic.partition(name.partition) else {
            throw ControllerError(
                .unknownTopicOrPartition,
                "Unable to find partition \(name.topic):\(name.partition).")
        }
        let key = PartitionKey(topic.id, name.partition)
        var change = draft.change(of: partition, key, in: name.topic)
        if let target = request.target {
            try startReassignment(
                target, of: partition, mayChangeFactor: mayChangeFactor, &change, draft)
            try admitReplicas(target.filter { !partition.replicas.contains($0) })
        } else {
            try cancelReassignment(partition, name, &change, draft)
        }
        draft.append(change)
        if let target = request.target, target.count != partition.targetReplicas.count {
            draft.keepReplicationFactor(of: topic.id)
        }
    }

    /// Starts a reassignment. The replica list becomes the target replicas in order, followed by those being removed.
    private func startReassignment(
        _ target: [BrokerID], of partition: PartitionImage, mayChangeFactor: Bool,
        _ change: inout PartitionChangeBuilder, _ draft: MetadataDraft
    ) throws(ControllerError) {
        try checkReplicas(target, factor: nil, current: partition.replicas, draft)
        let before = partition.replicas.filter { !partition.addingReplicas.contains($0) }
        let factor = partition.replicas.count - partition.addingReplicas.count
        guard mayChangeFactor || target.count == factor else {
            throw ControllerError(
                .invalidReplicationFactor,
                "The replication factor is changed from \(factor) to \(target.count)")
        }
        let removing = partition.replicas.filter { !target.contains($0) }.sorted()
        // A replica that an earlier reassignment was adding may lack records, so it still counts as being added.
        let adding = target.filter { !before.contains($0) }.sorted()
        change.reassign(to: target + removing, adding: adding, removing: removing) {
            draft.defaultDirectory(on: $0)
        }
    }

    private func cancelReassignment(
        _ partition: PartitionImage, _ name: TopicPartition, _ change: inout PartitionChangeBuilder,
        _ draft: MetadataDraft
    ) throws(ControllerError) {
        guard partition.isReassigning else {
            throw ControllerError(
                .noReassignmentInProgress, "No partition reassignment is in progress.")
        }
        let before = partition.replicas.filter { !partition.addingReplicas.contains($0) }
        let isUnclean = !partition.isr.contains(where: before.contains)
        guard !before.isEmpty, !isUnclean || draft.allowsUncleanElection(in: name.topic) else {
            throw ControllerError(
                .invalidReplicaAssignment,
                "Unable to revert partition assignment for \(name.topic):\(name.partition) because "
                    + "it would require an unclean leader election.")
        }
        // Only the new replicas are in sync. Do not discard their data if that leaves the partition without a leader.
        guard !isUnclean || before.contains(where: change.acceptable.contains) else {
            throw ControllerError(
                .invalidReplicaAssignment,
                "Unable to revert partition assignment for \(name.topic):\(name.partition) because "
                    + "none of the original replicas can become its leader now.")
        }
        change.reassign(to: before, adding: [], removing: []) { _ in .unassigned }
    }
}

// MARK: - Reassignments in progress

extension MetadataImage {
    /// Returns the reassignments in progress for `wanted`, or for all partitions in topic and partition order if it is
    /// nil.
    public func reassignments(
        of wanted: [TopicPartition]?
    ) -> [(partition: TopicPartition, state: PartitionImage)] {
        guard partitionCounts.reassigning > 0 else { return [] }
        var found: [(partition: TopicPartition, state: PartitionImage)] = []
        func collect(_ name: TopicPartition, _ state: PartitionImage?) {
            guard let state, state.isReassigning else { return }
            found.append((name, state))
        }
        if let wanted {
            for name in wanted { collect(name, partition(name)) }
        } else {
            forEachTopic { topic in
                topic.forEachPartition { collect(TopicPartition(topic.name, $0), $1) }
            }
        }
        return found
    }
}
