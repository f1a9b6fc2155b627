public import Configuration

/// The time windows over which client and connection quotas are measured (`quota.window.num` and
/// `quota.window.size.seconds`).
public struct QuotaWindows: Sendable {
    /// The number of seconds of quota that a client may use in one burst: all windows but one.
    public let burstSeconds: Double
    let count: Int
    /// The length of one window. It is the longest delay that a request quota or a connection rate limit imposes.
    let length: Duration
    /// The length of all windows together.
    let span: Duration

    public init(_ settings: BrokerSettings) {
        let seconds = settings.int("quota.window.size.seconds")
        count = settings.int("quota.window.num")
        burstSeconds = Double(max(count - 1, 1) * seconds)
        length = .seconds(seconds)
        span = .seconds(count * seconds)
    }
}
