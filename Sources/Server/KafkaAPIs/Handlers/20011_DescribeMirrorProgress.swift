internal import Bytes
internal import InternalRecords
internal import Mirroring
internal import PrivateMessages
internal import RequestDispatch
internal import RequestPipeline

/// The handler for DescribeMirrorProgress (v0), a private API. Another broker uses it to read the progress of a cluster
/// mirror on this broker (decision 0380).
enum DescribeMirrorProgressHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeMirrorProgressRequest = try scope.request()
        let context = scope.context
        scope.markAsFromNode()
        scope.shard.mirrorManager.reportOfBroker(for: request.query) {
            context.respond(DescribeMirrorProgressResponse(report: $0))
        }
    }
}
