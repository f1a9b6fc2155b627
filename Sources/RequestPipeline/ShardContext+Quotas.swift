internal import Configuration
package import Metadata
internal import Model
internal import Ports
package import ServerCore
internal import Wire

extension ShardContext {
    /// The burst allowance, in seconds of quota. It matches Kafka's sampled rate, which starts with all quota windows
    /// but one.
    var quotaSeconds: Double {
        let windows = brokerSettings.int("quota.window.num")
        return Double(max(windows - 1, 1) * brokerSettings.int("quota.window.size.seconds"))
    }

    /// Records the bytes that a client produced or fetched, and returns its throttle time.
    package func charge(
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

    /// The maximum size in bytes of one fetch by this consumer, which is the burst allowance of its quota.
    package func readingLimit(of exchange: Exchange) -> Int {
        guard image.hasQuotas,
            let found = image.quota(
                .consumerByteRate, user: exchange.user, clientID: exchange.header.clientID ?? "")
        else { return .max }
        return max(Int(saturating: found.value * quotaSeconds), 0)
    }
}
