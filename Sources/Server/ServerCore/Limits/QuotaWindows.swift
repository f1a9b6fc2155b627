public import Configuration

/// The time windows over which client and connection quotas are measured (`quota.window.num` and
/// `quota.window.size.seconds`).
public struct QuotaWindows: Sendable {
    /// The number of seconds of quota that a client may use in one burst: all windows but one, as in Kafka's sampled
    /// rate.
    public let burstSeconds: Double
    /// The length of one window. It is the longest delay that a request quota or a connection rate limit imposes.
    let length: Duration

    public init(_ settings: BrokerSettings) {
        let seconds = settings.int("quota.window.size.seconds")
        burstSeconds = Double(max(settings.int("quota.window.num") - 1, 1) * seconds)
        length = .seconds(seconds)
    }
}
