internal import Bytes
internal import Coordinators
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for WriteTxnMarkers (v1 and v2), with which a transaction coordinator writes commit or abort markers to
/// the partitions that this broker leads (KIP-98). A partition succeeds once its marker is below the high watermark.
///
/// - v2: adds the transaction version of each marker (KIP-1228).
enum WriteTxnMarkersHandler {
    static let versions = TransactionMarkerWriter.versions

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: WriteTxnMarkersRequest = try scope.request()
        scope.markAsFromNode()
        let context = scope.context
        TransactionMarkerWriter.write(request, by: scope.shard.appender) { context.respond($0) }
    }
}
