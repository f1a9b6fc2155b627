internal import Bytes
internal import InternalRecords
internal import Mirroring
internal import PrivateMessages
internal import RequestDispatch
internal import RequestPipeline

/// The handler for DescribeClusterMirrors (v0), a private API. It returns the state and the progress of one cluster
/// mirror or of all mirrors (decision 0380).
enum DescribeClusterMirrorsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeClusterMirrorsRequest = try scope.request()
        let context = scope.context
        let command = ClusterMirrorCommand(
            actionCode: ClusterMirrorAction.describe.rawValue, mirrorName: request.mirrorName)
        scope.shard.mirrorManager.execute(command) {
            context.respond(DescribeClusterMirrorsResponse(reporting: $0))
        }
    }
}
