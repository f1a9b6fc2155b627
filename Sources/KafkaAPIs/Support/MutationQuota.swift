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
struct MutationQuota {
    let isStrict: Bool
    private let quotas: ClientQuotas
    private let key: ClientQuotas.Key
    private let rate: Double
    private let seconds: Double
    /// The time of the request.
    private let now: Instant

    /// Returns nil if no quota applies to the client.
    ///
    /// - Parameter version: The first request version that supports THROTTLING_QUOTA_EXCEEDED.
    init?(
        of exchange: Exchange, _ node: Node, _ driver: ControllerDriver,
        refusesFrom version: Int16
    ) {
        guard driver.image.hasQuotas,
            let found = driver.image.quota(
                .controllerMutationRate, user: exchange.user,
                clientID: exchange.header.clientID ?? "")
        else { return nil }
        let settings = node.configuration.settings
        self.init(
            node.clientQuotas, found.share, rate: found.value,
            seconds: Double(
                settings.int("controller.quota.window.num")
                    * settings.int("controller.quota.window.size.seconds")),
            isStrict: exchange.version >= version, at: driver.loop.now)
    }

    init(
        _ quotas: ClientQuotas, _ share: QuotaShare, rate: Double, seconds: Double, isStrict: Bool,
        at now: Instant
    ) {
        self.quotas = quotas
        key = ClientQuotas.Key(limit: .controllerMutationRate, share: share)
        self.rate = rate
        self.seconds = seconds
        self.isStrict = isStrict
        self.now = now
    }

    /// Charges `partitions` to the quota. Returns false, without charging, if the quota is strict and already exceeded.
    func allows(_ partitions: Int) -> Bool {
        guard !isStrict || pause == .zero else { return false }
        _ = take(Double(partitions))
        return true
    }

    /// The client's current throttle time.
    var pause: Duration { take(0) }

    private func take(_ partitions: Double) -> Duration {
        quotas.take(partitions, of: key, rate: rate, seconds: seconds, at: now)
    }
}

extension MutationQuota? {
    func allows(_ partitions: Int) -> Bool { self?.allows(partitions) ?? true }

    /// The value for the response's `throttle_time_ms` field.
    var throttleTimeMs: Int32 { Int32(clamping: self?.pause.inMilliseconds ?? 0) }
}
