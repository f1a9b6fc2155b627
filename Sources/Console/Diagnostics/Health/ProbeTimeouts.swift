internal import Model

/// The timeouts of a `ClusterProbe`. The timeouts start short, so that a tool reports an outage within seconds. They
/// grow if the network or the servers are slow, so that the probe still receives the responses of a slow cluster
/// (docs/design/health.md).
struct ProbeTimeouts: Hashable, Sendable {
    private static let responseMin = Duration.milliseconds(2_500)
    private static let responseMax = Duration.seconds(30)
    /// A round that is shorter than this duration, and in which no request has timed out, resets the timeouts.
    private static let fastRoundMax = Duration.seconds(1)

    /// How long a round waits for the other servers after the first server has responded. This time includes their
    /// connection setup and authentication.
    private(set) var response = Self.responseMin

    /// The timeout of DescribeQuorum, which the probe sends on an open connection.
    var quorum: Duration { response * 3 / 5 }
    /// The timeout of the second DescribeQuorum request of a round.
    var quorumRetry: Duration { response * 2 / 5 }

    /// Records how long the fastest server took to respond. The other servers may take twice as long.
    mutating func firstResponseArrived(after elapsed: Duration) {
        response = min(max(response, elapsed * 2), Self.responseMax)
    }

    /// - Parameter hasTimeouts: True if timeouts have left the state of a broker or of the quorum unverified.
    mutating func roundEnded(after elapsed: Duration, hasTimeouts: Bool) {
        if hasTimeouts {
            response = min(response * 2, Self.responseMax)
        } else if elapsed < Self.fastRoundMax {
            response = Self.responseMin
        }
    }
}
