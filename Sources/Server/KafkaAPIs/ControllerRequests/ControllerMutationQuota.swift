internal import Configuration
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import RequestPipeline
internal import ServerCore
internal import Wire

/// The quota on the rate at which a client creates and deletes partitions (KIP-599), like Kafka's
/// `ControllerMutationQuota`. The active controller enforces it.
///
/// Request versions that support THROTTLING_QUOTA_EXCEEDED fail with that error when the quota is exhausted. Older
/// versions succeed and receive a throttle time.
final class ControllerMutationQuota {
    let isStrict: Bool
    private let quotas: ClientQuotaManager
    private let key: ClientQuotaManager.Key
    private let rate: Double
    private let burstSeconds: Double
    /// The time at which the request is charged to the quota.
    private let now: Instant
    /// True if an operation in this request, such as a topic creation, was rejected because the quota was exceeded.
    private var hasRejected = false

    /// Looks up the client's controller mutation quota. Returns nil if no quota applies to the client.
    ///
    /// - Parameter version: The first request version that supports THROTTLING_QUOTA_EXCEEDED.
    convenience init?(
        of context: RequestContext, _ node: Node, _ driver: ControllerDriver,
        strictFrom version: Int16
    ) {
        guard driver.image.hasQuotas,
            let found = driver.image.quota(
                .controllerMutationRate, user: context.user,
                clientID: context.header.clientID ?? "")
        else { return nil }
        let settings = node.configuration.settings
        self.init(
            node.clientQuotas, found.share, rate: found.value,
            burstSeconds: Double(
                settings.int("controller.quota.window.num")
                    * settings.int("controller.quota.window.size.seconds")),
            isStrict: context.version >= version, at: driver.loop.now)
    }

    init(
        _ quotas: ClientQuotaManager, _ share: ClientQuotaGroup, rate: Double, burstSeconds: Double,
        isStrict: Bool,
        at now: Instant
    ) {
        self.quotas = quotas
        key = ClientQuotaManager.Key(limit: .controllerMutationRate, share: share)
        self.rate = rate
        self.burstSeconds = burstSeconds
        self.isStrict = isStrict
        self.now = now
    }

    /// Charges `partitions` to the quota. Returns false, without charging, if the quota is strict and already exceeded.
    func allows(_ partitions: Int) -> Bool {
        guard !isStrict || consume(0) == .zero else {
            hasRejected = true
            return false
        }
        _ = consume(Double(partitions))
        return true
    }

    /// The throttle time for the response.
    ///
    /// In strict mode (`isStrict`), mutations are rejected while the client is over its quota. In that mode, the
    /// throttle time is zero if all mutations of this request were accepted.
    var throttleTime: Duration { isStrict && !hasRejected ? .zero : consume(0) }

    private func consume(_ partitions: Double) -> Duration {
        quotas.consume(partitions, of: key, rate: rate, burstSeconds: burstSeconds, at: now)
    }
}

extension ControllerMutationQuota? {
    func allows(_ partitions: Int) -> Bool { self?.allows(partitions) ?? true }

    /// The value for the response's `throttle_time_ms` field.
    var throttleTimeMs: Int32 { Int32(clamping: self?.throttleTime.inMilliseconds ?? 0) }
}
