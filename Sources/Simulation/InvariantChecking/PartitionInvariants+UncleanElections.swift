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
        if !exempted.contains(leader), let replicated = track.replicatedEnds[leader],
            keptEnd < replicated
        {
            violations.report(
                .leaderIsComplete,
                "\(track.name): the unclean leader \(leader.rawValue) had replicated the records below "
                    + "\(replicated.rawValue), but has only those below \(keptEnd.rawValue)")
        }
        track.committed.unseenEnd = min(track.committed.unseenEnd, keptEnd)
        track.committed.start = min(track.committed.start, keptEnd)
        track.committed.forget(from: keptEnd)
        track.replicatedEnds = track.replicatedEnds.mapValues { min($0, keptEnd) }
        for node in disks.directoryIDs.keys where node != leader {
            track.divergedReplicas[node] = min(track.divergedReplicas[node] ?? keptEnd, keptEnd)
        }
        track.uncleanLeader = nil
        track.onUncleanElection.take()?(
            UncleanElectionResult(
                leaderEpoch: status.leaderEpoch,
                epochStart: status.newestEpochStart ?? status.logEndOffset, keptEnd: keptEnd))
    }
}
