internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for FetchSnapshot (v0 and v1), which returns a chunk of a metadata snapshot (KIP-630).
///
/// - v1: adds the replica's directory ID (KIP-853).
enum FetchSnapshotHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FetchSnapshotRequest = try scope.request()
        let version = scope.context.version
        scope.handleQuorumRequest(request.quorumRequest, clusterID: request.clusterID) {
            (response, bytes) -> FetchSnapshotResponse? in
            guard case .fetchSnapshot(let raftResponse) = response else { return nil }
            return FetchSnapshotResponse(raftResponse, bytes: bytes, version: version)
        } errorResponse: {
            FetchSnapshotResponse(errorCode: .invalidRequest)
        }
    }
}
