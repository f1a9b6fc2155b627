package import ClientRuntime
internal import Model

extension ClientError {
    /// True if the server accepted the connection but did not respond in time.
    package var isTimeout: Bool {
        switch self {
        case .unresponsive, .timedOut: true
        default: false
        }
    }

    /// True if a DescribeQuorum request that failed with this error found no active controller. Other errors,
    /// such as a missing ACL or an old server, leave the quorum's state unknown.
    var indicatesNoController: Bool {
        switch self {
        case .unresponsive, .timedOut, .disconnected: true
        case .rejected(let code, _):
            [.notLeaderOrFollower, .notController, .leaderNotAvailable, .requestTimedOut]
                .contains(code)
        default: false
        }
    }

    /// The cause of a failed probe request, without the server's address.
    package var probeReason: String {
        switch self {
        case .disconnected(_, let cause): cause
        case .unresponsive(_, let limit):
            "no response within \((Double(limit.inMilliseconds) / 100).rounded() / 10) s"
        default: description
        }
    }
}
