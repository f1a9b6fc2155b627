public import Configuration
public import Metadata
public import Model
internal import Synchronization

/// The token buckets that enforce client quotas (KIP-13), like Kafka's `ClientQuotaManager`. Each quota entity has one
/// bucket, which all event loops share.
///
/// Clients choose their own IDs, so the number of entities is unbounded. A full bucket is equivalent to a new one and
/// is therefore evicted. Only the buckets of recently active clients remain.
public final class ClientQuotaManager: Sendable {
    public struct Key: Hashable, Sendable {
        public let limit: ClientQuotaType
        /// The quota entity. Nil for a quota on an IP address.
        public var share: ClientQuotaGroup?
        public var address = ""

        public init(limit: ClientQuotaType, share: ClientQuotaGroup? = nil, address: String = "") {
            self.limit = limit
            self.share = share
            self.address = address
        }
    }

    private struct State {
        var buckets: [Key: TokenBucket] = [:]
        var countMax = ClientQuotaManager.evictionThreshold
    }

    /// The number of buckets above which full buckets are evicted.
    static let evictionThreshold = 1_000
    private let state = Mutex(State())

    var count: Int { state.withLock { $0.buckets.count } }

    /// Consumes `amount` tokens and returns the throttle time. The bucket holds at most `rate * seconds` tokens.
    public func consume(
        _ amount: Double, of key: Key, rate: Double, burstSeconds: Double, at now: Instant
    ) -> Duration {
        withBucket(of: key, rate: rate, burstSeconds: burstSeconds, at: now) { bucket in
            bucket.tokens -= amount
            return bucket.throttleTime
        }
    }

    /// Consumes `amount` tokens like `consume`, but limits the deficit to one burst.
    func consumeWithBoundedDeficit(
        _ amount: Double, of key: Key, rate: Double, burstSeconds: Double, at now: Instant
    ) -> Duration {
        withBucket(of: key, rate: rate, burstSeconds: burstSeconds, at: now) { bucket in
            bucket.consume(amount, overdrawingUpTo: burstSeconds)
            return bucket.throttleTime
        }
    }

    /// Consumes one token. Returns false if no token is available.
    public func tryConsumeOne(of key: Key, rate: Double, burstSeconds: Double, at now: Instant)
        -> Bool
    {
        withBucket(of: key, rate: rate, burstSeconds: burstSeconds, at: now) { bucket in
            guard bucket.tokens >= 1 else { return false }
            bucket.tokens -= 1
            return true
        }
    }

    private func withBucket<R: Sendable>(
        of key: Key, rate: Double, burstSeconds: Double, at now: Instant,
        _ body: (inout TokenBucket) -> R
    ) -> R {
        state.withLock { state in
            var bucket = state.buckets[key] ?? TokenBucket()
            bucket.refill(at: now, rate: rate, seconds: burstSeconds)
            let result = body(&bucket)
            state.buckets[key] = bucket
            if state.buckets.count > state.countMax {
                state.buckets = state.buckets.filter {
                    !$0.value.isFull(at: now, seconds: burstSeconds)
                }
                state.countMax = max(Self.evictionThreshold, state.buckets.count * 2)
            }
            return result
        }
    }
}

extension NodeConfiguration {
    /// Whether `max.connections` and the related limits apply to `listener`. A dedicated inter-broker listener is
    /// exempt, so that clients cannot lock out other brokers.
    public func limitsConnections(to listener: ListenerContext) -> Bool {
        listener.kind == .broker
            && (listener.name != interBrokerListener || brokerListeners.count == 1)
    }
}
