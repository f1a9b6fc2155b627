internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import ShareState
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
    private static func home(ofType type: Int8, _ version: Int16) -> Identifier? {
        switch version == 0 ? 0 : type {
        case 0: InternalTopics.offsets
        case 1: InternalTopics.transactions
        case 2 where version >= FindCoordinatorRequest.shareFrom: InternalTopics.shareState
        default: nil
        }
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: FindCoordinatorRequest = try scope.request()
        let exchange = scope.exchange
        let topic = home(ofType: request.keyType, exchange.version)
        guard let topic else {
            exchange.respond(response(request, exchange, scope.shard, nil))
            return
        }
        let shard = scope.shard
        shard.topicWaiter.whenMade(topic) {
            let isElsewhere = {
                keys(of: request, exchange).allSatisfy {
                    leader(of: $0, in: topic, shard) != shard.context.nodeID
                }
            }
            shard.context.whenLeased(unless: isElsewhere) { _ in
                exchange.respond(response(request, exchange, shard, topic))
            }
        }
    }

    private static func keys(of request: FindCoordinatorRequest, _ exchange: Exchange)
        -> [Identifier]
    {
        exchange.version >= 4 ? request.coordinatorKeys : [request.key]
    }

    private static func leader(of key: Identifier, in topic: Identifier, _ shard: Shard)
        -> BrokerID?
    {
        shard.context.image.place(of: key, in: topic).flatMap { shard.context.image.partition($0)?.leader }
    }

    private static func response(
        _ request: FindCoordinatorRequest, _ exchange: Exchange, _ shard: Shard,
        _ topic: Identifier?
    ) -> FindCoordinatorResponse {
        var response = FindCoordinatorResponse()
        let found = keys(of: request, exchange).map { coordinator(of: $0, exchange, shard, topic) }
        guard exchange.version < 4 else {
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
        of key: Identifier, _ exchange: Exchange, _ shard: Shard, _ topic: Identifier?
    ) -> FindCoordinatorResponse.Coordinator {
        var found = FindCoordinatorResponse.Coordinator()
        found.key = key
        found.nodeID = -1
        found.port = -1
        found.errorMessage = nil
        guard let topic, topic != InternalTopics.shareState || ShareStateKey(key) != nil else {
            found.errorCode = .invalidRequest
            found.errorMessage =
                topic == nil
                ? "This request version does not support the key type."
                : "A share partition key must have the form group:topicId:partition."
            return found
        }
        guard let leader = leader(of: key, in: topic, shard),
            let endpoint = shard.context.image.endpoint(of: leader, on: exchange.listener.name)
        else {
            found.errorCode = .coordinatorNotAvailable
            return found
        }
        guard leader != shard.context.nodeID || shard.context.node.lease.isRenewing(at: shard.context.loop.now) else {
            found.errorCode = .coordinatorNotAvailable
            found.errorMessage =
                "This broker has lost contact with the controller and may no longer be the "
                + "coordinator."
            return found
        }
        found.nodeID = leader.rawValue
        found.host = endpoint.host
        found.port = Int32(endpoint.port)
        return found
    }
}
