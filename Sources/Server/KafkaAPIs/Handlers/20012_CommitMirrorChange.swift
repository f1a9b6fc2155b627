internal import Bytes
internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import PrivateMessages

/// The handler for CommitMirrorChange (v0), a private API. A broker uses it to send a change of a cluster mirror to the
/// active controller (decision 0380).
enum CommitMirrorChangeHandler {
    static func handle(
        _ request: CommitMirrorChangeRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (CommitMirrorChangeResponse) -> Void
    ) {
        driver.execute { controller, _ throws(ControllerError) in
            try controller.changeClusterMirror(request.change)
        } completion: { outcome in
            var result = ClusterMirrorChangeResult(revision: outcome.value ?? -1)
            if let error = outcome.rejection {
                result.code = error.code.rawValue
                result.message = (error.message ?? error.code.name).truncated(toBytes: 2_000)
            }
            completion(CommitMirrorChangeResponse(result: result))
        }
    }
}
