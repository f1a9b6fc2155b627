internal import Broker
package import Model

/// The state of a partition when the leader of an unclean election starts to lead.
package struct UncleanElectionResult {
    package let leaderEpoch: LeaderEpoch
    /// The offset at which the new leader appends its first record.
    package let epochStart: Offset
    /// The end of the committed records that the new leader has. All later committed records are lost.
    package let keptEnd: Offset
}

/// The allowance for unclean elections. Such an election may lose exactly the committed records that its leader lacks.
extension PartitionInvariants {
    /// Continues the committed log at the end of the records that `leader` has.
    func discardRecords(
        missingFrom log: OnDiskLogView, of leader: BrokerID, _ status: LocalReplicaStatus,
        _ track: PartitionCheckState
    ) {
        let keptEnd = track.committed.sharedEnd(with: log)
        checkReplicatedRecordsAreKept(in: log, upTo: keptEnd, by: leader, track)
        track.committed.unseenEnd = min(track.committed.unseenEnd, keptEnd)
        track.committed.start = min(track.committed.start, keptEnd)
        track.committed.forget(from: keptEnd)
        track.replicatedEnds = track.replicatedEnds.mapValues { min($0, keptEnd) }
        track.followedEnds = track.followedEnds.mapValues { min($0, keptEnd) }
        for node in disks.directoryIDs.keys where node != leader {
            track.divergedReplicas[node] = min(track.divergedReplicas[node] ?? keptEnd, keptEnd)
        }
        track.uncleanLeader = nil
        track.onUncleanElection.take()?(
            UncleanElectionResult(
                leaderEpoch: status.leaderEpoch,
                epochStart: status.newestEpochStart ?? status.logEndOffset, keptEnd: keptEnd))
    }

    /// Records the offset up to which a follower is known to have committed records on disk (`followedEnds`).
    ///
    /// `before` and `after` are two observations of the follower. If its log has grown between them, the follower has
    /// sent a fetch. A follower syncs its log before each fetch, so all records below `before.highWatermark` are now on
    /// disk.
    func recordFollowedEnd(
        from before: PartitionCheckState.ReplicaObservation,
        to after: PartitionCheckState.ReplicaObservation, on node: BrokerID,
        _ track: PartitionCheckState
    ) {
        guard !before.isLeader, !after.isLeader, after.logEndOffset > before.logEndOffset,
            !track.isVolatile, track.divergedReplicas[node] == nil
        else { return }
        track.followedEnds[node] = max(track.followedEnds[node] ?? .zero, before.highWatermark)
    }

    private func checkReplicatedRecordsAreKept(
        in log: OnDiskLogView, upTo keptEnd: Offset, by leader: BrokerID,
        _ track: PartitionCheckState
    ) {
        guard !exempted.contains(leader) else { return }
        let inSyncEnd = track.replicatedEnds[leader] ?? .zero
        // Compute the minimum end offset of the new leader's log. The new leader must still have all committed records
        // that it fetched as a follower. `followedEnds` gives the end of these records, including records that the
        // broker fetched while it was outside the ISR.
        //
        // `followedEnds` does not apply if a reassignment or a topic deletion may have removed the broker's log.
        let hasSameLog = !track.removedReplicas.contains(leader) && track.deletedAtEpoch == nil
        let replicatedEnd = max(inSyncEnd, hasSameLog ? track.followedEnds[leader] ?? .zero : .zero)
        // Compare the records' contents only below `inSyncEnd`. These records were committed while the new leader was
        // still in the ISR. Above that offset, the new leader was lagging, so the old leader may have removed records
        // by compaction before the new leader could fetch them.
        var kept = track.committed
        kept.rewind(to: keptEnd)
        let loss =
            keptEnd < replicatedEnd
            ? "only the records below \(keptEnd.rawValue)"
            : kept.difference(from: log, in: .zero..<inSyncEnd)
        guard let loss else { return }
        violations.report(
            .electionsKeepReplicatedRecords,
            "\(track.name): the unclean leader \(leader.rawValue) had replicated the records below "
                + "\(replicatedEnd.rawValue), but has \(loss)")
    }
}
