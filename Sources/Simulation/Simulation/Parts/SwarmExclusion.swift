/// A combination of faults and features that no randomized (swarm) simulation may select, with the reason. All other
/// features and faults can occur in the same run.
///
/// The reason must explain why Martlet's guarantees do not apply to the combination. Never exclude a combination merely
/// because it makes Martlet fail.
public struct SwarmExclusion: Sendable {
    /// The faults that cause a single replica to lose records.
    private static let replicaLosses: [Fault] = [
        .diskReplacement, .restoredBroker, .logEndLoss, .tailLoss,
    ]
    private static let replicaDamage =
        replicaLosses + [.segmentDamage, .batchHeaderDamage, .manifestDamage, .journalDamage]

    static let table = [
        SwarmExclusion(
            faults: replicaLosses, features: [.minISROne],
            reason: "With min.insync.replicas=1, the lost replica can have the only copy of an "
                + "acknowledged record."),
        SwarmExclusion(
            faults: replicaDamage, otherFaults: replicaDamage,
            reason: "An acknowledged record may have only two copies. Two of these faults can "
                + "destroy both copies, or destroy one copy and the files that reveal the loss."),
        SwarmExclusion(
            faults: [.ignoredSync],
            otherFaults: replicaLosses + [
                .uncleanElection, .restoredController, .duplicateBroker, .quorumRecovery,
                .outdatedQuorumRecovery, .clusterRestore,
            ],
            reason: "These faults cut the power or rely on the synced data of the other nodes. "
                + "No software can keep a record on a disk that ignores fsync and loses power."),
        SwarmExclusion(
            faults: [.restoredController], features: [.voterChanges],
            otherFaults: [.diskReplacement],
            reason: "A restored voter has forgotten records and votes. Raft tolerates that only "
                + "while the intact voters are a majority, which needs all three voters."),
        SwarmExclusion(
            faults: [.outdatedQuorumRecovery], otherFaults: [.diskReplacement],
            reason: "The quorum is recovered from a follower. A controller with a replaced disk "
                + "is not a voter, so the quorum cannot commit the change that the follower misses."
        ),
        SwarmExclusion(
            faults: [.clusterRestore], otherFaults: [.outdatedQuorumRecovery],
            reason: "Each of these faults discards committed metadata and therefore ends the run."),
    ]

    let faults: [Fault]
    var features: [Feature] = []
    var otherFaults: [Fault] = []
    let reason: String

    /// The lines that `simulate --exclusions` prints. They list the faults and features that a simulation run never
    /// combines, and then the faults that require a certain feature.
    public static var listing: [String] {
        let exclusions = table.flatMap { entry in
            let others = entry.features.map(\.rawValue) + entry.otherFaults.map(\.rawValue)
            let partner =
                entry.otherFaults == entry.faults ? "each other" : others.joined(separator: " ")
            let faults = entry.faults.map(\.rawValue).joined(separator: " ")
            return ["\(faults): never with \(partner)", "    \(entry.reason)"]
        }
        let prerequisites = Fault.allCases.filter { !$0.prerequisites.isEmpty }.map { fault in
            let features = fault.prerequisites.map(\.rawValue).joined(separator: " or ")
            return "\(fault.rawValue): only with \(features), which provides the fault's target"
        }
        return exclusions + prerequisites
    }
}

extension Fault {
    /// Returns true if `SwarmExclusion.table` excludes this fault from the runs that use `feature`.
    func conflicts(with feature: Feature) -> Bool {
        SwarmExclusion.table.contains { $0.faults.contains(self) && $0.features.contains(feature) }
    }

    /// Returns true if `SwarmExclusion.table` excludes the combination of two different faults.
    func conflicts(with other: Fault) -> Bool {
        self != other
            && SwarmExclusion.table.contains {
                $0.faults.contains(self) && $0.otherFaults.contains(other)
                    || $0.faults.contains(other) && $0.otherFaults.contains(self)
            }
    }
}
