internal import Configuration
internal import Model
internal import Ports
internal import Replication
internal import Synchronization

/// The byte rate limit for this node's throttled replicas in one direction (KIP-73), like Kafka's
/// `ReplicationQuotaManager`. All event loops share it.
final class ReplicationQuota: Sendable {
    private let bucket = Mutex(TokenBucket())

    /// Whether throttled replicas must wait. A new `rate` begins with a full bucket.
    func isExceeded(at now: Instant, rate: Int) -> Bool {
        guard rate < .max else { return false }
        return bucket.withLock { bucket in
            bucket.refill(at: now, rate: Double(rate), seconds: 1)
            return bucket.tokens <= 0
        }
    }

    /// Records that throttled replicas transferred `bytes`.
    func record(_ bytes: Int, at now: Instant) {
        bucket.withLock { bucket in
            guard bucket.rate < .infinity else { return }
            bucket.refill(at: now, rate: bucket.rate, seconds: 1)
            bucket.tokens -= Double(bytes)
        }
    }
}

extension Partition {
    /// Returns true if records for `follower` must wait because the leader quota is exceeded. In-sync replicas are
    /// exempt.
    func isOverReplicationQuota(for follower: BrokerID) -> Bool {
        guard isThrottled(for: follower) else { return false }
        return shard.node.leaderQuota.isExceeded(
            at: shard.loop.now, rate: shard.brokerSettings.int("leader.replication.throttled.rate"))
    }

    /// Returns true if bytes sent to `follower` count against the leader quota.
    func isThrottled(for follower: BrokerID) -> Bool {
        leader?.inSyncReplicas.contains(follower) == false
            && settings.throttledLeaders.contains(
                partition: key.partition, broker: shard.nodeID.rawValue)
    }

    /// True if bytes fetched by this follower count against the follower quota.
    var isThrottledFollower: Bool {
        settings.throttledFollowers.contains(
            partition: key.partition, broker: shard.nodeID.rawValue)
            && !assigned.inSyncReplicas.contains(shard.nodeID)
    }

    /// True if this follower must wait because the follower quota is exceeded.
    var isOverReplicationQuota: Bool {
        guard isThrottledFollower else { return false }
        return shard.node.followerQuota.isExceeded(
            at: shard.loop.now,
            rate: shard.brokerSettings.int("follower.replication.throttled.rate"))
    }
}
