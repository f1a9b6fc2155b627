internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for EndQuorumEpoch (v0 and v1), with which a KRaft leader resigns (KIP-595).
///
/// - v1: adds the directory IDs of the preferred successors, and the leader's endpoints (KIP-853).
enum EndQuorumEpochHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: EndQuorumEpochRequest = try scope.request()
        let version = scope.context.version
        scope.handleQuorumRequest(request.quorumRequest, clusterID: request.clusterID) {
            (response, _) -> EndQuorumEpochResponse? in
            guard case .endEpoch(let raftResponse) = response else { return nil }
            return EndQuorumEpochResponse(raftResponse, version: version)
        } errorResponse: {
            EndQuorumEpochResponse(errorCode: .invalidRequest)
        }
    }
}
