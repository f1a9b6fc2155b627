internal import Bytes
internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Mirroring
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handlers for the messages about cluster mirrors, which are sent in tagged fields of standard Kafka requests
/// (decision 0380).
///
/// | Message | Request | Required permission on the cluster |
/// |---|---|---|
/// | An operator's command that describes mirrors | DescribeCluster | DESCRIBE |
/// | Any other command of an operator | DescribeCluster | ALTER |
/// | A progress query from another broker | DescribeCluster | CLUSTER_ACTION |
/// | A metadata change that a broker sends to the controller | AssignReplicasToDirs | CLUSTER_ACTION |
enum ClusterMirrorHandler {
    /// Handles the cluster mirror command or query in the tagged fields of a DescribeCluster request. Returns false if
    /// the request contains neither.
    static func handle(_ request: DescribeClusterRequest, _ scope: RequestScope)
        throws(DecodeError) -> Bool
    {
        let (fields, context) = (request.unknownTaggedFields, scope.context)
        guard !fields.isEmpty, context.listener.kind == .broker else { return false }
        func respond(_ message: some ExtensionMessage) {
            var response = DescribeClusterResponse()
            response.unknownTaggedFields = [message.field()]
            context.respond(response)
        }
        if let query = try ClusterMirrorQuery(in: fields) {
            if scope.access?.authorize(.clusterAction) == false {
                respond(ClusterMirrorReport(problems: ["A broker lacks CLUSTER_ACTION."]))
            } else {
                scope.markAsFromNode()
                scope.shard.mirrorManager.reportOfBroker(for: query) { respond($0) }
            }
            return true
        }
        guard let command = try ClusterMirrorCommand(in: fields) else { return false }
        let isQuery = command.actionCode == ClusterMirrorAction.describe.rawValue
        if scope.access?.authorize(isQuery ? .describe : .alter) == false {
            let message =
                isQuery
                ? "Describing a mirror requires the DESCRIBE permission on the cluster."
                : "Changing a mirror requires the ALTER permission on the cluster."
            respond(ClusterMirrorResult(.clusterAuthorizationFailed, message))
        } else {
            scope.shard.mirrorManager.execute(command) { respond($0) }
        }
        return true
    }

    /// Applies the `ClusterMirrorChange` in the tagged fields of an AssignReplicasToDirs request. Runs on the active
    /// controller.
    static func handle(
        _ request: AssignReplicasToDirsRequest, _ driver: ControllerDriver,
        completion: @escaping (AssignReplicasToDirsResponse) -> Void
    ) {
        driver.execute { (controller, _) throws(ControllerError) -> ControllerResult<Int64> in
            let change: ClusterMirrorChange?
            do throws(DecodeError) {
                change = try ClusterMirrorChange(in: request.unknownTaggedFields)
            } catch {
                throw ControllerError(.invalidRequest, "The change is malformed: \(error).")
            }
            return try controller.changeClusterMirror(change ?? ClusterMirrorChange())
        } completion: { outcome in
            var result = ClusterMirrorChangeResult(revision: outcome.value ?? -1)
            if let error = outcome.rejection {
                result.code = error.code.rawValue
                result.message = (error.message ?? error.code.name).truncated(toBytes: 2_000)
            }
            var response = AssignReplicasToDirsResponse()
            response.unknownTaggedFields = [result.field()]
            completion(response)
        }
    }
}
