internal import Bytes
internal import InternalRecords
internal import Mirroring
internal import Model
internal import PrivateMessages
internal import RequestDispatch
internal import RequestPipeline

/// The handler for AlterClusterMirror (v0), a private API. It executes an operator's command that changes a cluster
/// mirror, such as a failover (decision 0380).
enum AlterClusterMirrorHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: AlterClusterMirrorRequest = try scope.request()
        let context = scope.context
        guard request.command.actionCode != ClusterMirrorAction.describe.rawValue else {
            let result = ClusterMirrorResult(
                .invalidRequest, "The command changes nothing. Use DescribeClusterMirrors.")
            return context.respond(AlterClusterMirrorResponse(reporting: result))
        }
        scope.shard.mirrorManager.execute(request.command) {
            context.respond(AlterClusterMirrorResponse(reporting: $0))
        }
    }
}
