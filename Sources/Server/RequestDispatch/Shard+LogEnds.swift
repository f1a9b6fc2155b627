package import Controller
internal import Metadata
internal import Model
internal import Replicas
internal import Replication
internal import ServerCore

extension Shard {
    /// Returns the end of a replica's log for the controller's comparison (decision 0138).
    package func logEnd(for request: LogEndRequest) -> ReplicaLogEnd? {
        // The log stops changing only when the replica has applied the leader epoch without a leader.
        guard let partition = replicaManager.partitions[request.key], !partition.isOffline,
            partition.assigned.leaderEpoch == request.leaderEpoch
        else { return nil }
        // A replica outside the ELR may have committed records that it has never synced to disk. The controller can
        // elect that replica because of the reported log end offset, so the replica syncs its log before it reports.
        // The controller repeats its request in the next heartbeat response.
        let eligible = context.image.partition(request.key)?.eligibleLeaderReplicas ?? []
        if !eligible.contains(context.nodeID), partition.startSyncOfUnsyncedRecords() { return nil }
        let log = partition.logSummary(epochCount: ReplicaLogEnd.epochsMax)
        return ReplicaLogEnd(
            request: request, endOffset: log.endOffset,
            highWatermark: min(partition.highWatermark, log.endOffset), epochEnds: log.epochEnds)
    }
}
