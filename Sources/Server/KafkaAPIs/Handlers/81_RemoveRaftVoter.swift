internal import Bytes
internal import KRaftServer
internal import Raft
internal import RequestDispatch
internal import WireMessages

/// The handler for RemoveRaftVoter (v0), which removes a voter from the metadata quorum (KIP-853). Brokers forward the
/// request to the quorum leader.
enum RemoveRaftVoterHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: RemoveRaftVoterRequest = try scope.request()
        scope.changeVoters(request.quorumRequest, clusterID: request.clusterID) {
            RemoveRaftVoterResponse($0)
        }
    }
}
