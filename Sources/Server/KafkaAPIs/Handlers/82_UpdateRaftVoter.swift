internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import WireMessages

/// The handler for UpdateRaftVoter (v0), with which a voter reports its endpoints and supported `kraft.version` range
/// to the quorum leader (KIP-853).
enum UpdateRaftVoterHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: UpdateRaftVoterRequest = try scope.request()
        scope.handleQuorumRequest(request.quorumRequest, clusterID: request.clusterID) {
            (response, _) -> UpdateRaftVoterResponse? in
            guard case .change(let raftResponse) = response else { return nil }
            return UpdateRaftVoterResponse(raftResponse)
        } errorResponse: {
            UpdateRaftVoterResponse(errorCode: .invalidRequest)
        }
    }
}
