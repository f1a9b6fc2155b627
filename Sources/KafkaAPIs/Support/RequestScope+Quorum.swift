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
    /// Passes a quorum request to the Raft state machine on the metadata loop and sends its response.
    ///
    /// - Parameters:
    ///   - request: The Raft request, or nil if the message does not address the metadata partition.
    ///   - translate: Converts the Raft response to a message. Returning nil, for a mismatched response type, traps.
    ///   - refused: Builds the response to send if `request` is nil.
    func quorum<Response: ResponseMessage>(
        _ request: Raft.Request?, clusterID: String?,
        translate: @escaping @Sendable (Raft.Response, SharedBytes) -> Response?,
        refused: () -> Response
    ) {
        let exchange = exchange
        guard let request else {
            exchange.respond(refused())
            return
        }
        ask(request, clusterID: clusterID) { response, bytes in
            guard let message = translate(response, bytes) else {
                preconditionFailure("The Raft response type does not match the request.")
            }
            exchange.respond(message)
        }
    }

    /// Passes a voter change to the quorum leader. A broker forwards the request. A controller that is not the leader
    /// returns NOT_LEADER_OR_FOLLOWER, or NOT_CONTROLLER on the Envelope if the request was forwarded.
    func changeVoters<Response: ResponseMessage>(
        _ request: Raft.Request, clusterID: String?,
        translate: @escaping @Sendable (Raft.Response.ChangeResponse) -> Response
    ) {
        let exchange = exchange
        guard exchange.listener.kind == .controller else { return forward() }
        ask(request, clusterID: clusterID) { response, _ in
            guard case .change(let answer) = response else {
                preconditionFailure("The Raft response type does not match the request.")
            }
            if answer.error == .notLeaderOrFollower, exchange.isForwarded {
                exchange.redirect()
            } else {
                exchange.respond(translate(answer))
            }
        }
    }

    private func ask(
        _ request: Raft.Request, clusterID: String?,
        _ answer: @escaping @Sendable (Raft.Response, SharedBytes) -> Void
    ) {
        let exchange = exchange
        guard let cluster = shard.cluster else {
            exchange.closeConnection()
            return
        }
        cluster.run { link in
            guard !link.quorum.isOverloaded else {
                exchange.closeConnection()
                return
            }
            link.quorum.received(request, clusterID: clusterID, answer: answer)
        }
    }
}
