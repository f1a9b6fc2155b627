public import Configuration
public import Metadata
public import Model
internal import Synchronization

/// The usage of the client quotas (KIP-13), like Kafka's `ClientQuotaManager`. All event loops share it. As in Kafka,
/// each quota entity has a `SampledRate`, except that controller mutations use a `TokenBucket` (KIP-599).
///
/// Clients choose their own IDs, so the number of entities is unbounded. An expired rate or a full bucket is equivalent
/// to a new one, and is therefore evicted.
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

    private struct Table<Usage> {
        var entries: [Key: Usage] = [:]
        private var countMax = ClientQuotaManager.evictionThreshold

        /// Removes the entries that satisfy `isUnused` if the table has doubled since the last eviction.
        mutating func evict(where isUnused: (Usage) -> Bool) {
            guard entries.count > countMax else { return }
            entries = entries.filter { !isUnused($0.value) }
            countMax = max(ClientQuotaManager.evictionThreshold, entries.count * 2)
        }
    }

    /// The number of entries of a table above which its unused entries are evicted.
    static let evictionThreshold = 1_000
    private let rates = Mutex(Table<SampledRate>())
    private let buckets = Mutex(Table<TokenBucket>())

    var count: Int { rates.withLock { $0.entries.count } + buckets.withLock { $0.entries.count } }

    /// Records `amount`, and returns the throttle time for a quota of `limit` per second.
    public func record(
        _ amount: Double, of key: Key, limit: Double, over windows: QuotaWindows, at now: Instant
    ) -> Duration {
        withRate(of: key, over: windows, at: now) { rate in
            rate.record(amount, over: windows, at: now)
            return rate.throttleTime(limit: limit, over: windows, at: now)
        }
    }

    /// Records one event and returns true, or returns false if the event would exceed the quota.
    public func tryRecordOne(
        of key: Key, limit: Double, over windows: QuotaWindows, at now: Instant
    ) -> Bool {
        withRate(of: key, over: windows, at: now) { rate in
            rate.record(1, over: windows, at: now)
            guard rate.throttleTime(limit: limit, over: windows, at: now) > .zero else {
                return true
            }
            rate.record(-1, over: windows, at: now)
            return false
        }
    }

    /// Consumes `amount` tokens and returns the throttle time. The bucket holds at most `rate * burstSeconds` tokens.
    public func consume(
        _ amount: Double, of key: Key, rate: Double, burstSeconds: Double, at now: Instant
    ) -> Duration {
        buckets.withLock { table in
            var bucket = table.entries[key] ?? TokenBucket()
            bucket.refill(at: now, rate: rate, seconds: burstSeconds)
            bucket.tokens -= amount
            table.entries[key] = bucket
            table.evict { $0.isFull(at: now, seconds: burstSeconds) }
            return bucket.throttleTime
        }
    }

    private func withRate<R: Sendable>(
        of key: Key, over windows: QuotaWindows, at now: Instant, _ body: (inout SampledRate) -> R
    ) -> R {
        rates.withLock { table in
            let result = body(&table.entries[key, default: SampledRate()])
            table.evict { $0.isExpired(over: windows, at: now) }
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
