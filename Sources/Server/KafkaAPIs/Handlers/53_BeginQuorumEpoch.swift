internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for BeginQuorumEpoch (v0 and v1), with which a new KRaft leader announces its epoch (KIP-595).
///
/// - v1: adds the voter's ID and directory ID, and the leader's endpoints (KIP-853).
enum BeginQuorumEpochHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: BeginQuorumEpochRequest = try scope.request()
        let version = scope.context.version
        scope.handleQuorumRequest(request.quorumRequest, clusterID: request.clusterID) {
            (response, _) -> BeginQuorumEpochResponse? in
            guard case .beginEpoch(let raftResponse) = response else { return nil }
            return BeginQuorumEpochResponse(raftResponse, version: version)
        } errorResponse: {
            BeginQuorumEpochResponse(errorCode: .invalidRequest)
        }
    }
}
