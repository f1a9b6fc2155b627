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

    /// Updates `followedEnds`, which stores for each follower the offset below which its records are known to be on
    /// disk.
    ///
    /// `before` and `after` are two observations of the same follower. If its log has grown between them, the follower
    /// has sent a fetch. A follower syncs its log before each fetch, so the records that it had in `before` are now on
    /// disk. This method counts only the committed records, which end at the high watermark in `before`.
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
        // The new leader must still have all records that it has replicated as a follower. `followedEnds` also covers
        // the records that it replicated while it was outside the ISR. Ignore `followedEnds` if a reassignment or a
        // topic deletion may have removed the broker's log.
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
