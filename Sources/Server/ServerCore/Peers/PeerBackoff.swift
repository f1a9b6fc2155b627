internal import Model

/// The timeouts of the connections to one peer, which double after each expiry so that a slow peer is eventually
/// reached. A response within the original timeout resets them.
public struct PeerBackoff: Equatable, Sendable {
    /// How long the peer's kernel may leave data or keep-alive probes unacknowledged. The connection is then closed, so
    /// that recovery from a network partition does not wait for TCP's retransmission backoff.
    static let silenceLimit = Duration.seconds(5)
    /// The upper bound for a timeout that is doubled after each expiry.
    static let timeoutMax = Duration.seconds(60)

    private var requestTimeouts = 0
    private var silenceTimeouts = 0

    public init() {}

    /// The timeout for a request whose caller specified `requested`.
    func timeout(_ requested: Duration) -> Duration {
        requested.doubled(requestTimeouts, upTo: max(requested, Self.timeoutMax))
    }

    /// How long the peer may leave data unacknowledged on the next connection. A single timeout is usually caused by a
    /// network partition, so it does not raise the limit.
    var silenceLimit: Duration {
        Self.silenceLimit.doubled(max(silenceTimeouts - 1, 0), upTo: Self.timeoutMax)
    }

    mutating func requestTimedOut() { requestTimeouts += 1 }

    mutating func connectionTimedOut() { silenceTimeouts += 1 }

    mutating func responseReceived(after latency: Duration, requested: Duration) {
        if latency <= requested { requestTimeouts = 0 }
        if latency <= Self.silenceLimit { silenceTimeouts = 0 }
    }
}
