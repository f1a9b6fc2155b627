internal import LogStorage
internal import Model
internal import Replication

extension Shard {
    /// Takes the replicas of a stalled directory out of their ISRs where they delay acknowledgements and enough other
    /// replicas remain. They rejoin like any follower when the stall ends.
    func leaveISRs(inStalled directory: DirectoryID) {
        guard !isClosed else { return }
        for partition in partitionsInOrder where partition.directory.id == directory {
            guard partition.acknowledgeableEnd < partition.log.logEndOffset,
                let leader = partition.leader,
                leader.inSyncReplicas.count > leader.effectiveMinInSync
            else { continue }
            let successor = leader.inSyncReplicas.filter { $0 != nodeID }.max {
                leader.acknowledgedEnd(of: $0) ?? .none < leader.acknowledgedEnd(of: $1) ?? .none
            }
            guard let successor, let change = partition.leader?.handOver(to: successor) else {
                continue
            }
            propose(change, for: partition)
        }
        for (key, fetcher) in fetchers.sorted(by: { $0.key < $1.key })
        where key.directory == directory {
            fetcher.reportStall()
        }
    }
}
