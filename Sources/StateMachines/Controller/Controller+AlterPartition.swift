internal import InternalRecords
public import Metadata
public import Model

/// A leader's request to change the ISR of one partition (KIP-497).
public struct ISRChangeRequest: Sendable {
    public var key: PartitionKey
    public var leaderEpoch: LeaderEpoch
    public var partitionEpoch: PartitionEpoch
    /// The new ISR. Each member has the broker epoch known to the leader, or `.none` if that is unknown (KIP-903). An
    /// ISR that omits the leader requests a leadership transfer to the first member that can lead.
    public var isr: [(broker: BrokerID, epoch: BrokerEpoch)]
    /// The leader recovery state as on the wire: 0 for recovered, 1 for recovering.
    public var recoveryState: Int8

    public init(
        key: PartitionKey, leaderEpoch: LeaderEpoch, partitionEpoch: PartitionEpoch,
        isr: [(broker: BrokerID, epoch: BrokerEpoch)], recoveryState: Int8 = 0
    ) {
        self.key = key
        self.leaderEpoch = leaderEpoch
        self.partitionEpoch = partitionEpoch
        self.isr = isr
        self.recoveryState = recoveryState
    }
}

/// The AlterPartition result for one partition: its new state or an error.
public struct ISRChangeResult: Sendable {
    public let key: PartitionKey
    public let outcome: Result<PartitionImage, ControllerError>
}

extension Controller {
    /// Handles AlterPartition, with which a leader shrinks or expands ISRs or reports that it has recovered (KIP-497).
    public mutating func alterPartitions(
        _ alterations: [ISRChangeRequest], by leader: BrokerID, epoch: BrokerEpoch
    ) throws(ControllerError) -> ControllerResult<[ISRChangeResult]> {
        _ = try validatedRegistration(leader, epoch)
        var draft = draft
        var results: [ISRChangeResult] = []
        for alteration in alterations {
            results.append(
                ISRChangeResult(
                    key: alteration.key, outcome: applyISRChange(alteration, by: leader, in: &draft)
                ))
        }
        return ControllerResult(draft.records, results)
    }

    private mutating func applyISRChange(
        _ alteration: ISRChangeRequest, by leader: BrokerID, in draft: inout MetadataDraft
    ) -> Result<PartitionImage, ControllerError> {
        let key = alteration.key
        guard let topic = draft.image.topic(key.topicID) else {
            return .failure(ControllerError(.unknownTopicId))
        }
        guard let partition = topic.partition(key.partition) else {
            return .failure(ControllerError(.unknownTopicOrPartition))
        }
        if let error = validationError(in: alteration, by: leader, of: partition, draft) {
            return .failure(error)
        }
        var change = draft.change(of: partition, key, in: topic.name)
        change.isr = alteration.isr.map(\.broker)
        if !change.isr.contains(leader) {
            change.election = .successor
            if leader == partition.preferredLeader {
                active?.preferredElections.handedOver(key)
            }
        }
        change.recoveryState = LeaderRecoveryState(rawValue: alteration.recoveryState) ?? .recovered
        draft.append(change)
        guard let after = draft.image.partition(key) else {
            preconditionFailure("an ISR change must not remove the partition")
        }
        // A handover or a completed reassignment moved the leadership, so the requesting broker must step down.
        guard after.leader == leader, after.leaderEpoch == alteration.leaderEpoch else {
            return .failure(ControllerError(.newLeaderElected))
        }
        return .success(after)
    }

    /// Validates a requested ISR change and returns the first error, or nil if it is valid.
    private func validationError(
        in alteration: ISRChangeRequest, by leader: BrokerID, of partition: PartitionImage,
        _ draft: MetadataDraft
    ) -> ControllerError? {
        // The sender has newer metadata than this controller, so another controller must be active.
        if alteration.leaderEpoch > partition.leaderEpoch
            || alteration.partitionEpoch > partition.partitionEpoch
        {
            return notControllerError
        }
        if alteration.leaderEpoch < partition.leaderEpoch {
            return ControllerError(.fencedLeaderEpoch)
        }
        if leader != partition.leader {
            return ControllerError(.invalidRequest, "The sender is not the partition leader")
        }
        if alteration.partitionEpoch < partition.partitionEpoch {
            return ControllerError(.invalidUpdateVersion)
        }
        return isrValidationError(alteration, leader, partition)
            ?? ineligibleReplicaError(alteration, leader, partition, draft)
    }

    private func isrValidationError(
        _ alteration: ISRChangeRequest, _ leader: BrokerID, _ partition: PartitionImage
    ) -> ControllerError? {
        func invalid(_ reason: String) -> ControllerError {
            ControllerError(.invalidRequest, reason)
        }
        let isr = alteration.isr.map(\.broker)
        for (index, broker) in isr.enumerated() {
            if !partition.replicas.contains(broker) || isr[..<index].contains(broker) {
                return invalid("The new ISR contains a duplicate or a broker that is not a replica")
            }
        }
        if !isr.contains(leader), isr.isEmpty || !isr.allSatisfy(partition.isr.contains) {
            return invalid(
                "An ISR without the leader must be a non-empty subset of the current ISR")
        }
        guard let state = LeaderRecoveryState(rawValue: alteration.recoveryState) else {
            return invalid("Unknown leader recovery state")
        }
        if state == .recovering, isr.count > 1 {
            return invalid("The ISR must contain only the leader while the leader is recovering")
        }
        if state == .recovering, partition.recoveryState == .recovered {
            return invalid("The leader recovery state cannot change from RECOVERED to RECOVERING")
        }
        return nil
    }

    private func ineligibleReplicaError(
        _ alteration: ISRChangeRequest, _ leader: BrokerID, _ partition: PartitionImage,
        _ draft: MetadataDraft
    ) -> ControllerError? {
        for member in alteration.isr
        where !draft.image.isEligible(member.broker, epoch: member.epoch) {
            return ControllerError(
                .ineligibleReplica,
                "Broker \(member.broker.rawValue) is fenced, is shutting down, or has another broker epoch"
            )
        }
        let isr = alteration.isr.map(\.broker)
        if !isr.contains(leader), !isr.contains(where: { draft.isAcceptable($0, for: partition) }) {
            return ControllerError(.ineligibleReplica, "No other ISR member can become leader")
        }
        return nil
    }
}
