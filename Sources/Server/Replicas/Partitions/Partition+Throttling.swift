internal import Configuration
internal import Model
internal import Ports
internal import Replication
internal import ServerCore

extension Partition {
    /// Returns true if records for `follower` must wait because the leader quota is exceeded. In-sync replicas are
    /// exempt.
    func isOverReplicationQuota(for follower: BrokerID) -> Bool {
        guard isThrottled(for: follower) else { return false }
        return context.node.leaderQuota.isExceeded(
            at: context.loop.now,
            rate: context.brokerSettings.int("leader.replication.throttled.rate"))
    }

    /// Returns true if bytes sent to `follower` count against the leader quota.
    func isThrottled(for follower: BrokerID) -> Bool {
        leader?.inSyncReplicas.contains(follower) == false
            && settings.throttledLeaders.contains(
                partition: key.partition, broker: context.nodeID.rawValue)
    }

    /// True if bytes fetched by this follower count against the follower quota.
    var isThrottledFollower: Bool {
        settings.throttledFollowers.contains(
            partition: key.partition, broker: context.nodeID.rawValue)
            && !assigned.inSyncReplicas.contains(context.nodeID)
    }

    /// True if this follower must wait because the follower quota is exceeded.
    var isOverReplicationQuota: Bool {
        guard isThrottledFollower else { return false }
        return context.node.followerQuota.isExceeded(
            at: context.loop.now,
            rate: context.brokerSettings.int("follower.replication.throttled.rate"))
    }
}
