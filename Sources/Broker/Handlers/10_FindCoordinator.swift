internal import Bytes
internal import Metadata
internal import Model
internal import Ports
internal import ShareState
internal import WireMessages

/// FindCoordinator, v0 to v6 (KIP-699, 932), for groups, transactional ids and share partitions: the leader of the
/// key's partition of `__consumer_offsets`, `__transaction_state` or `__share_group_state`. They are made when first
/// asked for.
///
/// A broker without a lease does not name itself: another may have taken its place long ago, and a client that reaches
/// nobody else would ask it again and again.
enum FindCoordinatorHandler {
    /// First version that knows of share partitions.
    static let shareFrom: Int16 = 6

    /// Which topic knows keys of a type; nil for types that there are not.
    private static func home(ofType type: Int8, _ version: Int16) -> Identifier? {
        switch version == 0 ? 0 : type {
        case 0: InternalTopics.offsets
        case 1: InternalTopics.transactions
        case 2 where version >= shareFrom: InternalTopics.shareState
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
        scope.shard.whenMade(topic) { shard in
            let isElsewhere = {
                keys(of: request, exchange).allSatisfy {
                    leader(of: $0, in: topic, shard) != shard.nodeID
                }
            }
            shard.whenLeased(unless: isElsewhere) { _ in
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
        shard.image.place(of: key, in: topic).flatMap { shard.image.partition($0)?.leader }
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
                ? "this version has no such type of keys"
                : "a share partition is named group:topicId:partition"
            return found
        }
        guard let leader = leader(of: key, in: topic, shard),
            let endpoint = shard.image.endpoint(of: leader, on: exchange.listener.name)
        else {
            found.errorCode = .coordinatorNotAvailable
            return found
        }
        guard leader != shard.nodeID || shard.node.lease.isRenewing(at: shard.loop.now) else {
            found.errorCode = .coordinatorNotAvailable
            found.errorMessage = "this broker has lost the controllers, and may have been replaced"
            return found
        }
        found.nodeID = leader.rawValue
        found.host = endpoint.host
        found.port = Int32(endpoint.port)
        return found
    }
}
