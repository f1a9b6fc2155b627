internal import Metadata
package import Model
package import Replication

/// A replica's attempt to remove a range of records from its log, as observed by the invariant checker. The value
/// includes the reason for the removal, and whether the replica's `RemovalPolicy` has allowed the removal.
package struct ObservedRemoval {
    let key: PartitionKey
    let offsets: Range<Offset>
    let reason: RemovalReason
    let decision: RemovalPolicy.Decision
    /// True if the node had an offline log directory, which may contain a newer log of the partition.
    package var mayHaveNewerLog = false

    package init(
        of offsets: Range<Offset>, in key: PartitionKey, _ reason: RemovalReason,
        _ decision: RemovalPolicy.Decision
    ) {
        self.key = key
        self.offsets = offsets
        self.reason = reason
        self.decision = decision
    }

    /// Checks that a replica had a valid reason to remove these records. This method compares `reason` with the
    /// invariant checker's history of the committed metadata and records.
    ///
    /// - Returns: A description of why the reason is invalid, or nil if the reason is valid.
    fileprivate func problem(on node: BrokerID, _ track: PartitionCheckState) -> String? {
        guard decision != .refuse else { return "the evidence does not cover these offsets" }
        if let leadership = reason.leadership, !track.leaderships.contains(leadership) {
            return "the controller has never elected that leader"
        }
        switch reason {
        case .leaderLogStart, .deleteRecords, .retention, .uploaded, .compaction, .tieringEnded:
            return problem(ifUncommittedBelow: offsets.upperBound, track)
        case .outsideLeaderLog, .behindRemoteLog:
            // A log may be deleted without a copy only if it ends below records that were committed.
            return decision == .setAside
                ? nil : problem(ifUncommittedBelow: offsets.upperBound, track)
        case .diverged:
            return decision == .setAside
                ? nil : problem(ifLogEndsAt: offsets.lowerBound, on: node, track)
        case .moved(let end):
            // The copy of a stale log lacks the committed records that the stale log lacks.
            return mayHaveNewerLog && end >= offsets.upperBound
                ? nil : problem(ifLogEndsAt: end, on: node, track)
        case .rebuilt(_, let end):
            return problemUnlessSetAside ?? problem(ifLogEndsAt: end, on: node, track)
        case .mirrorCut, .stray: return problemUnlessSetAside
        case .unassigned:
            return track.deletedAtEpoch != nil || track.removedReplicas.contains(node)
                ? nil : "the controller has neither deleted the topic nor removed the replica"
        case .headerRepair: return nil
        case .tornWrite, .corruption, .interruptedDeletion, .interruptedRebuild, .missingTopicID,
            .acceptedLoss:
            return "only log recovery and the offline commands can have that evidence"
        }
    }

    private var problemUnlessSetAside: String? {
        decision == .setAside ? nil : "the records are not set aside"
    }

    private func problem(ifUncommittedBelow end: Offset, _ track: PartitionCheckState) -> String? {
        guard track.hasReliableHistory, end > track.committed.end else { return nil }
        return "only the offsets below \(track.committed.end.rawValue) are committed"
    }

    /// Checks that the log still has the committed records that its replica has acknowledged, if the log ends at `end`.
    private func problem(ifLogEndsAt end: Offset, on node: BrokerID, _ track: PartitionCheckState)
        -> String?
    {
        guard track.hasReliableHistory, track.candidates.contains(node), !track.isExempt(node),
            max(end, track.committed.start) < track.committed.end
        else { return nil }
        return
            "the replica can be elected, and the offsets below \(track.committed.end.rawValue) are committed"
    }
}

extension PartitionCheckState {
    /// False if the partition may have lost records that were once committed, or if the checker does not observe its
    /// replicas, which is the case for a mirrored topic.
    fileprivate var hasReliableHistory: Bool {
        !observations.isEmpty && !isVolatile && !hadUncleanElection && !hadLeaderWithLostEnd
            && deletedAtEpoch == nil
    }
}

extension InvariantChecker {
    /// Checks that a replica's removal of records is justified. Call this method after the checker has observed the
    /// node's replicas. A leader can commit and remove a record in one event loop iteration, and the checker must see
    /// the commit first.
    package func observe(_ removal: ObservedRemoval, on node: BrokerID) {
        guard let track = partitions.partitionStates[removal.key],
            let problem = removal.problem(on: node, track)
        else { return }
        report(
            .removalsHaveEvidence,
            "\(track.name): node \(node.rawValue) removes the offsets from "
                + "\(removal.offsets.lowerBound.rawValue) below \(removal.offsets.upperBound.rawValue) "
                + "(\(removal.reason)), but \(problem)")
    }
}
