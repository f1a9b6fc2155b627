internal import Configuration
package import Metadata
internal import Model
internal import Ports
package import ServerCore
internal import Wire

extension ShardContext {
    /// The number of seconds of quota that a client may use in one burst: `quota.window.num` - 1 windows, as in Kafka's
    /// sampled rate.
    var quotaBurstSeconds: Double {
        let windows = brokerSettings.int("quota.window.num")
        return Double(max(windows - 1, 1) * brokerSettings.int("quota.window.size.seconds"))
    }

    /// Records the bytes that a client produced or fetched, and returns its throttle time.
    package func charge(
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
    package func fetchQuotaLimit(of context: RequestContext) -> Int {
        guard image.hasQuotas,
            let found = image.quota(
                .consumerByteRate, user: context.user, clientID: context.header.clientID ?? "")
        else { return .max }
        return max(Int(saturating: found.value * quotaBurstSeconds), 0)
    }
}
