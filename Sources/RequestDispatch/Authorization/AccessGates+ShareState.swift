internal import Coordinators
internal import Model
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the share coordinator APIs. Only brokers send them, so they require CLUSTER_ACTION.
extension AccessGate {
    static let shareState: [ApiKey: AccessGate] = [
        .initializeShareGroupState: nodesOnly(InitializeShareGroupStateRequest.self),
        .readShareGroupState: nodesOnly(ReadShareGroupStateRequest.self),
        .writeShareGroupState: nodesOnly(WriteShareGroupStateRequest.self),
        .deleteShareGroupState: nodesOnly(DeleteShareGroupStateRequest.self),
        .readShareGroupStateSummary: nodesOnly(ReadShareGroupStateSummaryRequest.self),
    ]

    private static func nodesOnly<Request: ShareStateRequest>(
        _ type: Request.Type
    ) -> AccessGate {
        .checking(type) { request, _, access in
            access.may(.clusterAction)
                ? .passed
                : .refused(Request.Response(refusing: request, .clusterAuthorizationFailed))
        }
    }
}
