internal import Bytes
internal import ClusterMembership
internal import KRaftServer
internal import Model
internal import Ports
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire

extension RequestScope {
    /// Passes a quorum request to the Raft state machine on the quorum's event loop, and sends the response.
    ///
    /// - Parameters:
    ///   - request: The Raft request, or nil if the message does not address the metadata partition.
    ///   - translate: Converts the Raft response to a protocol message. The closure returns nil if the response type
    ///     does not match the request, and this method then traps.
    ///   - errorResponse: Builds the response to send if `request` is nil.
    func handleQuorumRequest<Response: ResponseMessage>(
        _ request: Raft.Request?, clusterID: String?,
        translate: @escaping @Sendable (Raft.Response, SharedBytes) -> Response?,
        errorResponse: () -> Response
    ) {
        let context = context
        guard let request else {
            context.respond(errorResponse())
            return
        }
        submitToRaft(request, clusterID: clusterID) { response, bytes in
            guard let message = translate(response, bytes) else {
                preconditionFailure("The Raft response type does not match the request.")
            }
            context.respond(message)
        }
    }

    /// Passes a voter change to the quorum leader. A broker forwards the request. A controller that is not the leader
    /// returns NOT_LEADER_OR_FOLLOWER, or NOT_CONTROLLER on the Envelope if the request was forwarded.
    func changeVoters<Response: ResponseMessage>(
        _ request: Raft.Request, clusterID: String?,
        translate: @escaping @Sendable (Raft.Response.VoterChangeResponse) -> Response
    ) {
        let context = context
        guard context.listener.kind == .controller else { return forward() }
        submitToRaft(request, clusterID: clusterID) { response, _ in
            guard case .change(let change) = response else {
                preconditionFailure("The Raft response type does not match the request.")
            }
            if change.error == .notLeaderOrFollower, context.isForwarded {
                context.redirect()
            } else {
                context.respond(translate(change))
            }
        }
    }

    private func submitToRaft(
        _ request: Raft.Request, clusterID: String?,
        _ completion: @escaping @Sendable (Raft.Response, SharedBytes) -> Void
    ) {
        let context = context
        withQuorum { driver in
            guard !driver.isOverloaded else {
                context.closeConnection()
                return
            }
            driver.received(request, clusterID: clusterID, respond: completion)
        }
    }

    /// Runs `body` on the quorum loop. If `shard.quorum` is nil, closes the request's connection instead.
    func withQuorum(_ body: @escaping @Sendable (RaftDriver) -> Void) {
        guard let quorum = shard.quorum else { return context.closeConnection() }
        quorum.driver.post(body)
    }
}
