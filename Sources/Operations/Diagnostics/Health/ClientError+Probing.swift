package import ClientRuntime
internal import Health
internal import Model
internal import WireMessages

extension ClientError {
    /// True if no response arrived in time. Such an error does not show whether the server has failed
    /// (docs/design/health.md). A cancellation counts as a timeout, because a command cancels its requests at its
    /// deadline.
    package var isTimeout: Bool {
        switch self {
        case .unresponsive, .timedOut, .cancelled, .rejected(.requestTimedOut, _): true
        case .disconnected(_, let cause): FailureEvidence(cause) == .timeout
        default: false
        }
    }

    /// True if the request has failed for a reason other than a timeout. The value is also true if an attempt failed
    /// for such a reason, and the request then timed out while it was being retried.
    package var hasCauseOtherThanTimeout: Bool {
        guard case .timedOut(_, _, let cause?) = self else { return !isTimeout }
        return FailureEvidence(cause) != .timeout
    }

    /// True if a server has responded to DescribeQuorum that it is not the active controller, or that it knows no
    /// active controller.
    var isNoControllerResponse: Bool {
        guard case .rejected(let code, _) = self else { return false }
        return [.notLeaderOrFollower, .notController, .leaderNotAvailable].contains(code)
    }

    /// The cause of a failed probe request, without the server's address.
    package var probeReason: String {
        switch self {
        case .disconnected(_, let cause): cause
        case .unresponsive(_, let limit):
            "no response within \((Double(limit.inMilliseconds) / 100).rounded() / 10) s"
        case .cancelled: "no response within the timeout of the command"
        default: description
        }
    }
}

extension ClusterDescription {
    /// True if the broker that sent this DescribeCluster response reports that it has had no contact with a controller
    /// for several seconds.
    ///
    /// The value is always false for dedicated controllers and for Apache Kafka servers, because they do not report a
    /// `metadataAge`.
    var reportsLostContact: Bool {
        healthReport?.isMetadataStale == true && healthReport?.metadataAge != nil
    }

    /// Returns true if the cluster is known to have no active controller. `self` is a server's description of the
    /// cluster.
    ///
    /// Without an active controller, a DescribeQuorum request to a broker times out or loses its connection. But
    /// network problems cause the same errors. This method therefore returns true for these errors only if the broker
    /// also reports that it has lost contact with the controller.
    ///
    /// - Parameter error: The error of a DescribeQuorum request to the same server.
    func lacksController(quorumError error: ClientError) -> Bool {
        if error.isNoControllerResponse { return true }
        guard reportsLostContact else { return false }
        if case .disconnected = error { return true }
        return error.isTimeout
    }
}
