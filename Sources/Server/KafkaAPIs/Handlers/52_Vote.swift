internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for Vote (v0 to v2), with which a KRaft candidate requests this node's vote (KIP-595).
///
/// - v1: adds the voter ID and the directory IDs (KIP-853).
/// - v2: adds pre-vote (KIP-996).
enum VoteHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: VoteRequest = try scope.request()
        let version = scope.context.version
        scope.handleQuorumRequest(request.quorumRequest, clusterID: request.clusterID) {
            (response, _) -> VoteResponse? in
            guard case .vote(let raftResponse) = response else { return nil }
            return VoteResponse(raftResponse, version: version)
        } errorResponse: {
            VoteResponse(errorCode: .invalidRequest)
        }
    }
}
