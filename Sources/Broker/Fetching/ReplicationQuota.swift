internal import Configuration
internal import Model
internal import Ports
internal import Replication
internal import Synchronization

/// What throttled replicas of this node may copy, one way, in a second (KIP-73). All loops draw on it together.
final class ReplicationQuota: Sendable {
    private let bucket = Mutex(RateBucket())

    /// Whether throttled replicas must wait. A new `rate` begins with a full bucket.
    func isExceeded(at now: Instant, rate: Int) -> Bool {
        guard rate < .max else { return false }
        return bucket.withLock { bucket in
            bucket.fill(at: now, rate: Double(rate), seconds: 1)
            return bucket.left <= 0
        }
    }

    /// Throttled replicas copied `bytes`.
    func copied(_ bytes: Int, at now: Instant) {
        bucket.withLock { bucket in
            guard bucket.rate < .infinity else { return }
            bucket.fill(at: now, rate: bucket.rate, seconds: 1)
            bucket.left -= Double(bytes)
        }
    }
}

extension Partition {
    /// Whether records to `follower` wait because the leaders' rate is used up. Replicas in sync are not slowed down.
    func isHeldBack(for follower: BrokerID) -> Bool {
        guard isThrottled(for: follower) else { return false }
        return shard.node.leaderQuota.isExceeded(
            at: shard.loop.now, rate: shard.brokerSettings.int("leader.replication.throttled.rate"))
    }

    /// Whether what `follower` gets counts for the leaders' rate.
    func isThrottled(for follower: BrokerID) -> Bool {
        leader?.inSyncReplicas.contains(follower) == false
            && settings.throttledLeaders.contains(
                partition: key.partition, broker: shard.nodeID.rawValue)
    }

    /// Whether what this follower gets counts for the followers' rate.
    var isThrottledFollower: Bool {
        settings.throttledFollowers.contains(
            partition: key.partition, broker: shard.nodeID.rawValue)
            && !assigned.inSyncReplicas.contains(shard.nodeID)
    }

    /// Whether this follower waits because the followers' rate is used up.
    var isHeldBack: Bool {
        guard isThrottledFollower else { return false }
        return shard.node.followerQuota.isExceeded(
            at: shard.loop.now,
            rate: shard.brokerSettings.int("follower.replication.throttled.rate"))
    }
}
