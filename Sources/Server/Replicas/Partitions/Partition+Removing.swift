internal import LogStorage
package import Model
internal import Ports
package import Replication
internal import ServerCore

/// The check that a running replica must pass before it removes or rewrites any record (decision 0507).
extension Partition {
    /// The leader that this replica follows and its leader epoch, or nil if this replica is not a follower.
    var followedLeadership: PartitionLeadership? {
        follower.map { PartitionLeadership(leader: $0.leader, epoch: $0.leaderEpoch) }
    }

    /// Checks with the `RemovalPolicy` whether the records at `offsets` may be removed for `reason`. Writes the
    /// decision to the server log, and returns the decision. Call this method before removing the records.
    package func decideRemoval(of offsets: Range<Offset>, _ reason: RemovalReason)
        -> RemovalPolicy.Decision
    {
        let decision = context.decideRemoval(
            of: offsets, in: name, reason, following: followedLeadership,
            highWatermark: highWatermark)
        if !offsets.isEmpty, decision != .postpone {
            replicaManager.removalObserver?(key, offsets, reason, decision)
        }
        return decision
    }
}

extension ShardContext {
    /// Asks the `RemovalPolicy` whether the records at `offsets` may be removed from the partition `name`. Logs the
    /// decision and returns it.
    ///
    /// Call this method directly only if the partition's log cannot be opened. Otherwise use `Partition.decideRemoval`.
    func decideRemoval(
        of offsets: Range<Offset>, in name: TopicPartition, _ reason: RemovalReason,
        following followed: PartitionLeadership? = nil, highWatermark: Offset = .zero
    ) -> RemovalPolicy.Decision {
        let policy = RemovalPolicy(
            following: followed, highWatermark: highWatermark, isDeletionHeld: isDeletionHeld,
            isSetAsideEnabled: node.setAside.isEnabled)
        return policy.decide(on: offsets, in: name, reason, report: node.log.removalDecided)
    }
}
