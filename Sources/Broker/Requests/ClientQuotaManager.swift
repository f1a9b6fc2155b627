internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Synchronization
internal import Wire

/// The token buckets that enforce client quotas (KIP-13), like Kafka's `ClientQuotaManager`. Each quota entity has one
/// bucket, which all event loops share.
///
/// Clients choose their own IDs, so the number of entities is unbounded. A full bucket is equivalent to a new one and
/// is therefore evicted. Only the buckets of recently active clients remain.
final class ClientQuotaManager: Sendable {
    struct Key: Hashable {
        let limit: ClientQuotaType
        /// The quota entity. Nil for a quota on an IP address.
        var share: ClientQuotaGroup?
        var address = ""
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
    func consume(
        _ amount: Double, of key: Key, rate: Double, burstSeconds: Double, at now: Instant
    ) -> Duration {
        withBucket(of: key, rate: rate, burstSeconds: burstSeconds, at: now) { bucket in
            bucket.tokens -= amount
            return bucket.throttleTime
        }
    }

    /// Consumes one token. Returns false if no token is available.
    func tryConsumeOne(of key: Key, rate: Double, burstSeconds: Double, at now: Instant) -> Bool {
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

extension Shard {
    /// The burst allowance, in seconds of quota. It matches Kafka's sampled rate, which starts with all quota windows
    /// but one.
    private var quotaBurstSeconds: Double {
        let windows = brokerSettings.int("quota.window.num")
        return Double(max(windows - 1, 1) * brokerSettings.int("quota.window.size.seconds"))
    }

    /// Records the bytes that a client produced or fetched, and returns its throttle time.
    func charge(
        _ amount: @autoclosure () -> Int, to context: RequestContext, _ limit: ClientQuotaType
    ) -> Duration {
        guard image.hasQuotas else { return .zero }
        let bytes = amount()
        guard bytes > 0,
            let found = image.quota(
                limit, user: context.user, clientID: context.header.clientID ?? "")
        else { return .zero }
        return node.clientQuotas.consume(
            Double(bytes), of: .init(limit: limit, share: found.share), rate: found.value,
            burstSeconds: quotaBurstSeconds, at: loop.now)
    }

    /// The maximum size in bytes of one fetch by this consumer, which is the burst allowance of its quota.
    func fetchQuotaLimit(of context: RequestContext) -> Int {
        guard image.hasQuotas,
            let found = image.quota(
                .consumerByteRate, user: context.user, clientID: context.header.clientID ?? "")
        else { return .max }
        return max(Int(saturating: found.value * quotaBurstSeconds), 0)
    }

    /// Applies the connection rate quota and the connection limits to a new connection. Returns the reason to reject
    /// it, or nil if it is admitted and counted. Controller listeners have no quotas.
    func connectionRejection(ofConnectionFrom address: String, by listener: ListenerContext)
        -> ConnectionRejection?
    {
        if listener.kind == .broker, image.hasQuotas,
            let rate = image.quota(
                .connectionCreationRate, address: Identifier(address),
                alias: PeerAddress.aclHost(of: address)),
            !node.clientQuotas.tryConsumeOne(
                of: .init(limit: .connectionCreationRate, address: address), rate: rate,
                burstSeconds: quotaBurstSeconds, at: loop.now)
        {
            return .creationRate
        }
        guard node.configuration.limitsConnections(to: listener) else { return nil }
        return node.connections.admit(address) ? nil : .connectionLimit
    }
}

extension NodeConfiguration {
    /// Whether `max.connections` and the related limits apply to `listener`. A dedicated inter-broker listener is
    /// exempt, so that clients cannot lock out other brokers.
    func limitsConnections(to listener: ListenerContext) -> Bool {
        listener.kind == .broker
            && (listener.name != interBrokerListener || brokerListeners.count == 1)
    }
}
