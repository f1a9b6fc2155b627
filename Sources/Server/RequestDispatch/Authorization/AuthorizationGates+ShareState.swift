internal import Coordinators
internal import Model
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the share coordinator APIs. Only brokers send them, so they require CLUSTER_ACTION.
extension AuthorizationGate {
    static let shareState: [ApiKey: AuthorizationGate] = [
        .initializeShareGroupState: clusterActionOnly(InitializeShareGroupStateRequest.self),
        .readShareGroupState: clusterActionOnly(ReadShareGroupStateRequest.self),
        .writeShareGroupState: clusterActionOnly(WriteShareGroupStateRequest.self),
        .deleteShareGroupState: clusterActionOnly(DeleteShareGroupStateRequest.self),
        .readShareGroupStateSummary: clusterActionOnly(ReadShareGroupStateSummaryRequest.self),
    ]

    private static func clusterActionOnly<Request: ShareStateRequest>(
        _ type: Request.Type
    ) -> AuthorizationGate {
        .checking(type) { request, _, access in
            access.authorize(.clusterAction)
                ? .allowed
                : .denied(Request.Response(rejecting: request, .clusterAuthorizationFailed))
        }
    }
}
