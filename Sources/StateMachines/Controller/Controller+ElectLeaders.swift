internal import InternalRecords
internal import Metadata
public import Model

/// The result of a requested leader election for one partition.
public struct ElectionResult: Sendable {
    public let partition: TopicPartition
    /// The error, or nil if a leader was elected.
    public let error: ControllerError?

    public init(partition: TopicPartition, error: ControllerError?) {
        self.partition = partition
        self.error = error
    }
}

extension Controller {
    /// Handles ElectLeaders (KIP-183, KIP-460).
    ///
    /// - Parameter partitions: The partitions, or nil for all. With nil, the response omits partitions that need no
    ///   election.
    /// - Parameter isUnclean: If true, any active replica may be elected when no in-sync replica is available. If
    ///   false, the preferred replica is elected.
    public func electLeaders(
        of partitions: [TopicPartition]?, isUnclean: Bool
    ) -> ControllerResult<[ElectionResult]> {
        var draft = draft
        var results: [ElectionResult] = []
        if let partitions {
            for partition in partitions {
                let error = elect(partition, isUnclean: isUnclean, in: &draft)
                results.append(ElectionResult(partition: partition, error: error))
            }
        } else {
            image.forEachTopic { topic in
                topic.forEachPartition { number, _ in
                    guard draft.records.count < recordsMax else { return }
                    let partition = TopicPartition(topic.name, number)
                    let error = elect(partition, isUnclean: isUnclean, in: &draft)
                    guard error?.code != .electionNotNeeded else { return }
                    results.append(ElectionResult(partition: partition, error: error))
                }
            }
        }
        return ControllerResult(draft.records, results)
    }

    private func elect(
        _ name: TopicPartition, isUnclean: Bool, in draft: inout MetadataDraft
    ) -> ControllerError? {
        guard let topic = draft.image.topic(named: name.topic) else {
            return ControllerError(.unknownTopicOrPartition, "No such topic as \(name.topic)")
        }
        guard let partition = topic.partition(name.partition) else {
            return ControllerError(.unknownTopicOrPartition, "No such partition as \(name)")
        }
        let isNeeded =
            isUnclean
            ? partition.leader == nil : partition.leader != partition.preferredLeader
        guard isNeeded else { return ControllerError(.electionNotNeeded) }
        let key = PartitionKey(topic.id, name.partition)
        var change = draft.change(of: partition, key, in: topic.name)
        change.election = isUnclean ? .unclean : .preferred
        if isUnclean {
            // The operator ends the wait for the other replicas.
            change.longestLog = active?.logComparisons.longestLog(of: partition, key, in: draft)
        }
        guard let record = change.record() else {
            return ControllerError(
                isUnclean ? .eligibleLeadersNotAvailable : .preferredLeaderNotAvailable)
        }
        draft.append(.partitionChange(record))
        return nil
    }
}
