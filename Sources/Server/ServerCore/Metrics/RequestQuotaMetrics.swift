internal import Metadata
internal import Model
internal import Telemetry

/// One loop's metrics of `request_percentage` quotas, by the user and client ID that share a quota.
public final class RequestQuotaMetrics {
    /// The maximum number of groups with their own labels. Clients choose their IDs, so further groups, and groups with
    /// a name longer than `labelBytesMax`, are counted together under the labels `<other>`.
    static let groupsMax = 200
    static let labelBytesMax = 256

    private typealias Counters = (used: Counter, throttled: Counter)

    private let registry: Metrics
    private var groups: [ClientQuotaGroup: Counters] = [:]
    private lazy var others = makeCounters(user: "<other>", clientID: "<other>")
    private lazy var exempt = registry.counter(MetricCatalog.requestQuotaExemptTime)

    init(registry: Metrics) { self.registry = registry }

    /// Counts the request's handling time that has not been counted yet, and `throttleTime`.
    public func record(_ quota: RequestQuota, throttleTime: Duration = .zero) {
        let microseconds = (quota.takeUnreportedTime().inNanoseconds + 500) / 1_000
        guard !quota.isExempt else { return exempt.add(microseconds) }
        let counters = counters(of: quota.group)
        counters.used.add(microseconds)
        counters.throttled.add(throttleTime.inMilliseconds)
    }

    private func counters(of group: ClientQuotaGroup) -> Counters {
        if let known = groups[group] { return known }
        let (user, clientID) = (group.user?.text ?? "", group.clientID?.text ?? "")
        guard groups.count < Self.groupsMax,
            max(user.utf8.count, clientID.utf8.count) <= Self.labelBytesMax
        else { return others }
        let counters = makeCounters(user: user, clientID: clientID)
        groups[group] = counters
        return counters
    }

    private func makeCounters(user: String, clientID: String) -> Counters {
        (
            registry.counter(MetricCatalog.requestQuotaTime, user, clientID),
            registry.counter(MetricCatalog.requestQuotaThrottleTime, user, clientID)
        )
    }
}
