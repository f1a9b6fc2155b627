package import Controller
internal import Model
internal import Replicas
internal import Replication

extension Shard {
    /// Returns the end of a replica's log for the controller's comparison (decision 0138).
    package func logEnd(for request: LogEndRequest) -> ReplicaLogEnd? {
        // The log stops changing only when the replica has applied the leader epoch without a leader.
        guard let partition = replicaManager.partitions[request.key], !partition.isOffline,
            partition.assigned.leaderEpoch == request.leaderEpoch
        else { return nil }
        let log = partition.logSummary(epochCount: ReplicaLogEnd.epochsMax)
        return ReplicaLogEnd(
            request: request, endOffset: log.endOffset,
            highWatermark: min(partition.highWatermark, log.endOffset), epochEnds: log.epochEnds)
    }
}
