public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Adds a running, caught-up controller to the quorum's voters (KIP-853). Returns once a majority of the new voter
    /// set has the change.
    ///
    /// - Parameter endpoints: The controller's endpoints. They must include the listener that controllers use to
    ///   communicate with each other.
    public func addVoter(
        _ id: BrokerID, directory: DirectoryID, endpoints: [Endpoint]
    ) async throws(ClientError) {
        var request = AddRaftVoterRequest()
        request.clusterID = nil
        request.timeoutMs = Int32(clamping: configuration.operationTimeout.inMilliseconds)
        request.voterID = id.rawValue
        request.voterDirectoryID = directory.uuid
        request.listeners = endpoints.map {
            AddRaftVoterRequest.Listener(name: $0.listener, host: $0.host, port: $0.port)
        }
        try await changeVoters("adding voter \(id.rawValue)", request) {
            ($0.errorCode, $0.errorMessage)
        }
    }

    /// Removes a controller from the quorum's voters (KIP-853). The controller does not have to be running.
    public func removeVoter(
        _ id: BrokerID, directory: DirectoryID
    ) async throws(ClientError) {
        var request = RemoveRaftVoterRequest()
        request.clusterID = nil
        request.voterID = id.rawValue
        request.voterDirectoryID = directory.uuid
        try await changeVoters("removing voter \(id.rawValue)", request) {
            ($0.errorCode, $0.errorMessage)
        }
    }

    /// Sends a voter change to the active controller, or to any broker, which forwards it. Only NOT_LEADER_OR_FOLLOWER
    /// and NOT_CONTROLLER responses are retried. A change that timed out may still commit, so a retry could report a
    /// duplicate or missing voter.
    private func changeVoters<Request: RequestMessage>(
        _ operation: String, _ request: Request,
        _ outcome: @Sendable (Request.Response) -> (error: ErrorCode, message: String?)
    ) async throws(ClientError) {
        let place =
            configuration.endpointType == .controllers ? RequestDestination.controller : .any
        let (error, message) = try await retrying(operation) {
            remaining throws(ClientError) -> (ErrorCode, String?) in
            let (error, message) = outcome(
                try await send(request, to: place, within: remaining).message)
            if error == .notLeaderOrFollower || error == .notController {
                throw .rejected(error, message: message)
            }
            return (error, message)
        }
        try error.check(message)
    }
}
