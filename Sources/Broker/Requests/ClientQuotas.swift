internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import Synchronization
internal import Wire

/// What clients use of their limits (KIP-13): a bucket for each who shares one. All loops draw on them together.
///
/// Clients choose their ids, so buckets that are full again are let go: they are as new ones would be. As many are left
/// as clients that have used theirs in the last seconds.
final class ClientQuotas: Sendable {
    struct Key: Hashable {
        let limit: QuotaLimit
        /// Nil for an address.
        var share: QuotaShare?
        var address = ""
    }

    private struct State {
        var buckets: [Key: RateBucket] = [:]
        var countMax = ClientQuotas.sweptFrom
    }

    /// So many buckets are kept without a look at them.
    static let sweptFrom = 1_000
    private let state = Mutex(State())

    var count: Int { state.withLock { $0.buckets.count } }

    /// Takes `amount` out, of what `rate` brings in `seconds` at most. Answers with how long the client must pause.
    func take(
        _ amount: Double, of key: Key, rate: Double, seconds: Double, at now: Instant
    ) -> Duration {
        withBucket(of: key, rate: rate, seconds: seconds, at: now) { bucket in
            bucket.left -= amount
            return bucket.wait
        }
    }

    /// Takes one out if there is one.
    func takeOne(of key: Key, rate: Double, seconds: Double, at now: Instant) -> Bool {
        withBucket(of: key, rate: rate, seconds: seconds, at: now) { bucket in
            guard bucket.left >= 1 else { return false }
            bucket.left -= 1
            return true
        }
    }

    private func withBucket<R: Sendable>(
        of key: Key, rate: Double, seconds: Double, at now: Instant,
        _ body: (inout RateBucket) -> R
    ) -> R {
        state.withLock { state in
            var bucket = state.buckets[key] ?? RateBucket()
            bucket.fill(at: now, rate: rate, seconds: seconds)
            let result = body(&bucket)
            state.buckets[key] = bucket
            if state.buckets.count > state.countMax {
                state.buckets = state.buckets.filter { !$0.value.isFull(at: now, seconds: seconds) }
                state.countMax = max(Self.sweptFrom, state.buckets.count * 2)
            }
            return result
        }
    }
}

extension Shard {
    /// What a client may still save up: as Kafka's mean over its windows allows, which begins with a whole one missing.
    private var quotaSeconds: Double {
        let windows = brokerSettings.int("quota.window.num")
        return Double(max(windows - 1, 1) * brokerSettings.int("quota.window.size.seconds"))
    }

    /// Counts what a client wrote or read. Answers with how long it must pause.
    func charge(
        _ amount: @autoclosure () -> Int, to exchange: Exchange, _ limit: QuotaLimit
    ) -> Duration {
        guard image.hasQuotas else { return .zero }
        let bytes = amount()
        guard bytes > 0,
            let found = image.quota(
                limit, user: exchange.user, clientID: exchange.header.clientID ?? "")
        else { return .zero }
        return node.clientQuotas.take(
            Double(bytes), of: .init(limit: limit, share: found.share), rate: found.value,
            seconds: quotaSeconds, at: loop.now)
    }

    /// The most that a consumer may read at once: what it could save up.
    func readingLimit(of exchange: Exchange) -> Int {
        guard image.hasQuotas,
            let found = image.quota(
                .consumerByteRate, user: exchange.user, clientID: exchange.header.clientID ?? "")
        else { return .max }
        return max(Int(saturating: found.value * quotaSeconds), 0)
    }

    /// Why a connection may not stay; nil if it may, and is counted where it counts. Controllers are not bounded by
    /// quotas.
    func refusal(ofConnectionFrom address: String, by listener: ListenerContext)
        -> ConnectionRejection?
    {
        if listener.kind == .broker, image.hasQuotas,
            let rate = image.quota(
                .connectionCreationRate, address: Identifier(address),
                alias: PeerAddress.ruleHost(of: address)),
            !node.clientQuotas.takeOne(
                of: .init(limit: .connectionCreationRate, address: address), rate: rate,
                seconds: quotaSeconds, at: loop.now)
        {
            return .creationRate
        }
        guard node.configuration.limitsConnections(to: listener) else { return nil }
        return node.connections.admit(address) ? nil : .connectionLimit
    }
}

extension NodeConfiguration {
    /// Whether `max.connections` and its like are about a listener: not if it is the nodes' own, for clients must not
    /// lock them out.
    func limitsConnections(to listener: ListenerContext) -> Bool {
        listener.kind == .broker
            && (listener.name != interBrokerListener || brokerListeners.count == 1)
    }
}
