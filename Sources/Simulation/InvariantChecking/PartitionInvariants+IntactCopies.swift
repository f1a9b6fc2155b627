internal import Metadata
internal import Model

extension PartitionInvariants {
    /// Returns true if `node` has the only complete copy of the partition. Two conditions must hold:
    ///
    /// - The ISR and the ELR contain no replica other than `node`.
    /// - Every other replica is missing at least one committed record on its disk.
    ///
    /// A partition can reach this state with `min.insync.replicas=1` (docs/guarantees.md).
    func hasOnlyCompleteLog(_ node: BrokerID, _ track: PartitionCheckState) -> Bool {
        guard let newest = track.newest, track.candidates == [node], track.committed.end > .zero
        else { return false }
        return newest.replicas.allSatisfy { replica in
            guard replica != node, let log = disks.log(of: replica, track.name, .durable) else {
                return true
            }
            return track.committed.difference(from: log, in: .zero..<track.committed.end) != nil
        }
    }

    /// Checks that a truncation removes no committed record of which the replica had an intact copy. Unlike
    /// `candidatesAreComplete`, this check also applies to replicas outside the ISR and ELR.
    func checkTruncation(
        from before: PartitionCheckState.ReplicaObservation,
        to after: PartitionCheckState.ReplicaObservation, on node: BrokerID,
        _ track: PartitionCheckState
    ) {
        // A replica that was reassigned away, or recreated in another directory, starts again with an empty log.
        guard !track.isVolatile, !track.corruptReplicas.contains(node),
            !track.removedReplicas.contains(node), before.directory == after.directory
        else { return }
        // Skip the check if the topic has been deleted and undeleted since the observation `before`. The broker may
        // have been unable to restore its copy of the deleted log. In that case, the replica correctly starts again
        // with an empty log.
        if let deleted = track.deletedAtEpoch, before.partitionEpoch <= deleted { return }
        // If the node's disk was replaced or restored, only its own high watermark shows which records it has.
        let replicated = exempted.contains(node) ? .zero : track.replicatedEnds[node] ?? .zero
        let intactEnd = min(
            max(replicated, before.highWatermark), before.logEndOffset,
            track.divergedReplicas[node] ?? Offset(.max))
        let start = max(after.logEndOffset, track.committed.start)
        guard start < intactEnd else { return }
        // The replica had committed records up to `intactEnd`, but its log now ends below that offset. This is not a
        // violation if the following has happened:
        //
        // 1. Compaction removed the batches just below `intactEnd`.
        // 2. After an unclean election, the replica correctly truncated its log at `intactEnd`.
        // 3. The truncation moved the log end back to the last remaining batch, which ends below `intactEnd`.
        if intactEnd == track.divergedReplicas[node], after.logEndOffset > after.logStartOffset,
            track.committed.records?.mayAllBeRemoved(in: start..<intactEnd) == true
        {
            return
        }
        violations.report(
            .intactCopiesSurvive,
            "\(track.name): node \(node.rawValue) truncated its intact copy of the committed records "
                + "from \(start.rawValue) to \(intactEnd.rawValue)")
    }
}
