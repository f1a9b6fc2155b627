internal import Bytes
internal import KRaftServer
internal import Raft
internal import RequestDispatch
internal import WireMessages

/// The handler for AddRaftVoter (v0 and v1), which adds a voter to the metadata quorum (KIP-853). Brokers forward the
/// request to the quorum leader.
///
/// - v1: the client can request a response before the change is committed (KIP-1186).
enum AddRaftVoterHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: AddRaftVoterRequest = try scope.request()
        scope.changeVoters(request.quorumRequest, clusterID: request.clusterID) {
            AddRaftVoterResponse($0)
        }
    }
}
