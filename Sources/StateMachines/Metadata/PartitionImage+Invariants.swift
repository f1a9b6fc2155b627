internal import Model

extension PartitionImage {
    /// A violated invariant of a single partition's state.
    public enum InvariantViolation: Hashable, Sendable {
        case leaderOutsideISR
        case isrOutsideReplicas
        case eligibleOutsideReplicas
        case eligibleInsideISR
        case duplicateReplica
        case directoriesDoNotMatch
        case addingOutsideReplicas
        case removingOutsideReplicas
        case recoveringISRIsNotOne
    }

    /// The first invariant that this partition's state violates, or nil if the state is valid.
    public var violation: InvariantViolation? {
        if let leader, !isr.contains(leader) { return .leaderOutsideISR }
        if !isr.allSatisfy(replicas.contains) { return .isrOutsideReplicas }
        if !eligibleLeaderReplicas.allSatisfy(replicas.contains) { return .eligibleOutsideReplicas }
        if eligibleLeaderReplicas.contains(where: isr.contains) { return .eligibleInsideISR }
        if Self.hasDuplicates(replicas) || Self.hasDuplicates(isr) { return .duplicateReplica }
        if directories.count != replicas.count { return .directoriesDoNotMatch }
        if !addingReplicas.allSatisfy(replicas.contains) { return .addingOutsideReplicas }
        if !removingReplicas.allSatisfy(replicas.contains) { return .removingOutsideReplicas }
        if recoveryState == .recovering, isr.count > 1 { return .recoveringISRIsNotOne }
        return nil
    }

    /// Returns true if a broker appears more than once. It compares all pairs, which is faster than a set for short
    /// replica lists.
    private static func hasDuplicates(_ brokers: [BrokerID]) -> Bool {
        brokers.indices.contains { brokers[..<$0].contains(brokers[$0]) }
    }
}
