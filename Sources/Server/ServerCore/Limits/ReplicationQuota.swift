public import Model
internal import Synchronization

/// The byte rate limit for this node's throttled replicas in one direction (KIP-73), like Kafka's
/// `ReplicationQuotaManager`. All event loops share it.
public final class ReplicationQuota: Sendable {
    private let bucket = Mutex(TokenBucket())

    /// Whether throttled replicas must wait. A new `rate` begins with a full bucket.
    public func isExceeded(at now: Instant, rate: Int) -> Bool {
        guard rate < .max else { return false }
        return bucket.withLock { bucket in
            bucket.refill(at: now, rate: Double(rate), seconds: 1)
            return bucket.tokens <= 0
        }
    }

    /// Records that throttled replicas transferred `bytes`.
    public func record(_ bytes: Int, at now: Instant) {
        bucket.withLock { bucket in
            guard bucket.rate < .infinity else { return }
            bucket.refill(at: now, rate: bucket.rate, seconds: 1)
            bucket.tokens -= Double(bytes)
        }
    }
}
