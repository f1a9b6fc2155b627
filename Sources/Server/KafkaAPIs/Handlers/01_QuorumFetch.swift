internal import Bytes
internal import KRaftServer
internal import Model
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import Wire
internal import WireMessages

/// The handler for Fetch on a controller listener, which replicates the metadata log (KIP-595). The response can direct
/// the replica to a snapshot (KIP-630).
///
/// - v17: adds the replica's directory ID (KIP-853).
/// - v18: adds the replica's high watermark (KIP-1166).
enum QuorumFetchHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FetchRequest = try scope.request()
        let version = scope.context.version
        scope.countFetch(isFollower: true)
        let raft = request.quorumRequest(version: scope.context.version)
        scope.handleQuorumRequest(raft, clusterID: request.clusterID) {
            (response, bytes) -> FetchResponse? in
            guard case .fetch(let raftResponse) = response else { return nil }
            return FetchResponse(raftResponse, records: bytes, version: version)
        } errorResponse: {
            var response = FetchResponse()
            response.errorCode = .invalidRequest
            return response
        }
    }
}
