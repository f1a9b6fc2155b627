internal import Model

/// The timeouts of a `ClusterProbe`. The timeouts start short, so that a tool reports an outage within seconds. They
/// grow if the network or the servers are slow, so that the probe still receives the responses of a slow cluster
/// (docs/design/health.md).
struct ProbeTimeouts: Hashable, Sendable {
    private static let responseMin = Duration.milliseconds(2_500)
    private static let responseMax = Duration.seconds(30)
    /// If a probe round ends within this time and no request has timed out, the timeouts return to their minimum.
    private static let fastRoundMax = Duration.seconds(1)

    /// The timeout for the servers' responses. `ClusterProbe` queries several servers at once, and starts this timeout
    /// when the first server responds. Within the timeout, it must connect to each remaining server, authenticate, and
    /// receive the response.
    private(set) var response = Self.responseMin

    /// The timeout of DescribeQuorum, which the probe sends on an open connection.
    var quorum: Duration { response * 3 / 5 }
    /// The timeout that `ClusterProbe` uses when it retries a DescribeQuorum request.
    var quorumRetry: Duration { response * 2 / 5 }

    /// Raises the response timeout to twice `elapsed` if the timeout is lower, but never above `responseMax`. `elapsed`
    /// is the time until the first server responded to the probe.
    mutating func firstResponseArrived(after elapsed: Duration) {
        response = min(max(response, elapsed * 2), Self.responseMax)
    }

    /// Adapts the response timeout after a probe round. The timeout doubles after a round with timeouts, and returns to
    /// its minimum after a fast round.
    ///
    /// - Parameter hasTimeouts: True if the state of a broker or of the quorum is unknown because a request timed out.
    mutating func roundEnded(after elapsed: Duration, hasTimeouts: Bool) {
        if hasTimeouts {
            response = min(response * 2, Self.responseMax)
        } else if elapsed < Self.fastRoundMax {
            response = Self.responseMin
        }
    }
}
