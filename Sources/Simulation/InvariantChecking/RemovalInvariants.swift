package import Model
package import Replication

/// A decision of a replica's `RemovalPolicy`.
package struct ObservedRemoval {
    let key: PartitionKey
    let offsets: Range<Offset>
    let reason: RemovalReason
    let decision: RemovalPolicy.Decision

    package init(
        of offsets: Range<Offset>, in key: PartitionKey, _ reason: RemovalReason,
        _ decision: RemovalPolicy.Decision
    ) {
        self.key = key
        self.offsets = offsets
        self.reason = reason
        self.decision = decision
    }

    /// Compares the evidence with the committed metadata and the committed records, which no single broker knows.
    /// Returns nil if the evidence is true.
    fileprivate func problem(on node: BrokerID, _ track: PartitionCheckState) -> String? {
        guard decision != .refuse else { return "the evidence does not cover these offsets" }
        if let leadership = reason.leadership, !track.leaderships.contains(leadership) {
            return "the controller has never elected that leader"
        }
        switch reason {
        case .leaderLogStart, .deleteRecords, .retention, .uploaded, .compaction:
            // The checker does not observe the records of a mirrored topic.
            guard !track.observations.isEmpty else { return nil }
            // In these cases, records may have been committed that the partition has lost since.
            let mayHaveLostRecords =
                track.isVolatile || track.hadUncleanElection || track.hadLeaderWithLostEnd
                || track.deletedAtEpoch != nil
            return mayHaveLostRecords || offsets.upperBound <= track.committed.end
                ? nil : "only the offsets below \(track.committed.end.rawValue) are committed"
        case .unassigned:
            return track.deletedAtEpoch != nil || track.removedReplicas.contains(node)
                ? nil : "the controller has neither deleted the topic nor removed the replica"
        case .diverged, .outsideLeaderLog, .behindRemoteLog, .mirrorCut, .tieringEnded, .repair,
            .moved, .rebuilt, .stray:
            return nil
        }
    }
}

extension InvariantChecker {
    /// Checks the evidence of a removal. Call this method after the node's replicas were observed, because a leader can
    /// commit and remove a record in one turn of its event loop.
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
