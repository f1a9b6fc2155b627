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
        scope.quorum(request.quorumRequest, clusterID: request.clusterID) {
            (response, _) -> UpdateRaftVoterResponse? in
            guard case .change(let answer) = response else { return nil }
            return UpdateRaftVoterResponse(answer)
        } refused: {
            var response = UpdateRaftVoterResponse()
            response.errorCode = .invalidRequest
            return response
        }
    }
}
