internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Shares
internal import WireMessages

/// The handler for FindCoordinator (v0 to v6), which returns the coordinator of a group, transactional ID or share
/// partition.
///
/// The coordinator is the leader of the key's partition of `__consumer_offsets`, `__transaction_state` or
/// `__share_group_state`. The first request that needs one of these topics creates it.
///
/// A broker that has lost its lease and its contact with the controller does not return itself. Another broker may have
/// replaced it, and a client that reaches only this broker would keep retrying against it.
///
/// - v1: adds the key type, which allows transactional IDs.
/// - v4: looks up several keys (KIP-699).
/// - v6: adds share partition keys (KIP-932).
enum FindCoordinatorHandler {
    /// Returns the internal topic for a key type, or nil if `version` does not support that type.
    private static func coordinatorTopic(ofType type: Int8, _ version: Int16) -> Identifier? {
        switch version == 0 ? 0 : type {
        case 0: InternalTopics.offsets
        case 1: InternalTopics.transactions
        case 2 where version >= FindCoordinatorRequest.shareFrom: InternalTopics.shareState
        default: nil
        }
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FindCoordinatorRequest = try scope.request()
        let context = scope.context
        let topic = coordinatorTopic(ofType: request.keyType, context.version)
        guard let topic else {
            context.respond(response(request, context, scope.shard, nil))
            return
        }
        let shard = scope.shard
        shard.topicWaiter.ensureInternalTopic(topic) {
            let areCoordinatorsRemote = {
                keys(of: request, context).allSatisfy {
                    leader(of: $0, in: topic, shard) != shard.context.nodeID
                }
            }
            shard.context.whenLeased(unless: areCoordinatorsRemote) { _ in
                context.respond(response(request, context, shard, topic))
            }
        }
    }

    private static func keys(of request: FindCoordinatorRequest, _ context: RequestContext)
        -> [Identifier]
    {
        context.version >= 4 ? request.coordinatorKeys : [request.key]
    }

    private static func leader(of key: Identifier, in topic: Identifier, _ shard: Shard)
        -> BrokerID?
    {
        shard.context.coordinatorPartition(of: key, in: topic).flatMap {
            shard.context.image.partition($0)?.leader
        }
    }

    private static func response(
        _ request: FindCoordinatorRequest, _ context: RequestContext, _ shard: Shard,
        _ topic: Identifier?
    ) -> FindCoordinatorResponse {
        var response = FindCoordinatorResponse()
        let found = keys(of: request, context).map { coordinator(of: $0, context, shard, topic) }
        guard context.version < 4 else {
            response.coordinators = found
            return response
        }
        if let only = found.first {
            response.errorCode = only.errorCode
            response.errorMessage = only.errorMessage
            response.nodeID = only.nodeID
            response.host = only.host
            response.port = only.port
        }
        return response
    }

    private static func coordinator(
        of key: Identifier, _ context: RequestContext, _ shard: Shard, _ topic: Identifier?
    ) -> FindCoordinatorResponse.Coordinator {
        var found = FindCoordinatorResponse.Coordinator(
            key: key, nodeID: -1, port: -1, errorMessage: nil)
        guard let topic, topic != InternalTopics.shareState || ShareStateKey(key) != nil else {
            found.errorCode = .invalidRequest
            found.errorMessage =
                topic == nil
                ? "This request version does not support the key type."
                : "A share partition key must have the form group:topicId:partition."
            return found
        }
        guard let leader = leader(of: key, in: topic, shard),
            let endpoint = shard.context.image.endpoint(of: leader, on: context.listener.name)
        else {
            found.errorCode = .coordinatorNotAvailable
            return found
        }
        guard
            leader != shard.context.nodeID
                || shard.context.node.lease.isRenewing(at: shard.context.loop.now)
        else {
            found.errorCode = .coordinatorNotAvailable
            found.errorMessage =
                "This broker has lost contact with the controller and may no longer be the "
                + "coordinator."
            return found
        }
        // Kafka sends these texts with a success.
        found.errorMessage = context.version < 4 ? ErrorCode.none.name : ""
        found.nodeID = leader.rawValue
        found.host = endpoint.host
        found.port = Int32(endpoint.port)
        return found
    }
}
