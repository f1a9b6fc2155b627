internal import LogStorage
package import Model
internal import Ports
package import Replication
internal import ServerCore
internal import Telemetry

/// The single place that every removal and every rewrite of a running replica's records passes (decision 0507).
extension Partition {
    /// The leadership that this replica follows, or nil if this replica is not a follower.
    var followedLeadership: PartitionLeadership? {
        follower.map { PartitionLeadership(leader: $0.leader, epoch: $0.leaderEpoch) }
    }

    /// Returns the decision of the `RemovalPolicy` about the records at `offsets`, and logs that decision. Call this
    /// method before the log changes.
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
    /// Returns the decision of the `RemovalPolicy` about the records of the log `name`, and logs that decision. Only
    /// the removal of a log that cannot be opened calls this method directly.
    func decideRemoval(
        of offsets: Range<Offset>, in name: TopicPartition, _ reason: RemovalReason,
        following followed: PartitionLeadership? = nil, highWatermark: Offset = .zero
    ) -> RemovalPolicy.Decision {
        let policy = RemovalPolicy(
            following: followed, highWatermark: highWatermark, isDeletionHeld: isDeletionHeld,
            isSetAsideEnabled: node.setAside.isEnabled)
        let decision = policy.decide(on: offsets, reason)
        guard !offsets.isEmpty, decision != .postpone else { return decision }
        let (from, to) = (offsets.lowerBound.rawValue, offsets.upperBound.rawValue)
        if decision.isPermitted {
            node.log.info(
                "removalPermitted",
                [
                    "partition": name, "from": from, "to": to, "reason": reason.description,
                    "isSetAside": decision == .setAside,
                ])
        } else {
            node.log.write(
                .error, "removalRefused", peer: name.description,
                ["from": from, "to": to, "reason": reason.description])
        }
        return decision
    }
}
