package import Metadata
internal import Model
internal import Ports
package import ServerCore
internal import Wire

extension ShardContext {
    /// Returns the `request_percentage` accounting for a new request, or nil if its client has no such quota.
    func requestQuota(of principal: Identifier, clientID: Identifier?) -> RequestQuota? {
        let user = RequestContext.user(of: principal)
        return image.quota(.requestPercentage, user: user, clientID: clientID ?? "").map {
            RequestQuota(
                percentage: $0.value, sharedBy: $0.share, manager: node.clientQuotas,
                windows: quotaWindows, on: loop)
        }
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
        let throttleTime = node.clientQuotas.record(
            Double(bytes), of: .init(limit: limit, share: found.share), limit: found.value,
            over: quotaWindows, at: loop.now)
        if throttleTime > .zero { context.recordThrottle(of: throttleTime, by: limit.rawValue) }
        return throttleTime
    }

    /// The maximum size in bytes of one fetch by this consumer, which is the burst allowance of its quota.
    package func fetchQuotaLimit(of context: RequestContext) -> Int {
        guard image.hasQuotas,
            let found = image.quota(
                .consumerByteRate, user: context.user, clientID: context.header.clientID ?? "")
        else { return .max }
        return max(Int(saturating: found.value * quotaWindows.burstSeconds), 0)
    }
}
