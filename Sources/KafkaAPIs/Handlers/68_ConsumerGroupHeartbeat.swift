internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for ConsumerGroupHeartbeat (v0 and v1), with which a member joins, stays in or leaves a consumer group
/// (KIP-848). It requires `group.version` 1 or later, and `consumer` in `group.coordinator.rebalance.protocols`.
///
/// - v1: adds regular expression subscriptions, and members generate their own IDs (KIP-1082).
enum ConsumerGroupHeartbeatHandler {
    /// The first version in which members generate their own member IDs.
    private static let ownIDFrom: Int16 = 1

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ConsumerGroupHeartbeatRequest = try scope.request()
        let exchange = scope.exchange
        let shard = scope.shard
        guard shard.context.image.level(of: FeatureName.groupVersion) >= 1 else {
            exchange.respond(response(.error(.unsupportedVersion)))
            return
        }
        let request = ConsumerHeartbeat(
            wire, from: GroupClient(of: scope), makesOwnID: exchange.version >= ownIDFrom)
        shard.coordinatorManager.coordinate(request.groupID) { error in
            exchange.respond(response(.error(error)))
        } _: { coordinator in
            guard coordinator.mind.settings.consumer.isEnabled else {
                exchange.respond(response(.error(.unsupportedVersion)))
                return
            }
            coordinator.heard(
                from: exchange.principal, in: request.groupID,
                subscribing: request.pattern?.isEmpty == false)
            guard let pattern = request.pattern, !pattern.isEmpty else {
                beat(coordinator, request, exchange)
                return
            }
            coordinator.check(pattern, in: request.groupID) { error in
                exchange.respond(response(.error(error)))
            } _: { coordinator, fault in
                guard let fault else {
                    beat(coordinator, request, exchange)
                    return
                }
                exchange.respond(
                    response(
                        .error(
                            .invalidRegularExpression,
                            "SubscribedTopicRegex is not a valid regular expression: \(fault).")))
            }
        }
    }

    private static func beat(
        _ coordinator: GroupCoordinator, _ request: ConsumerHeartbeat, _ exchange: Exchange
    ) {
        coordinator.handle(request.groupID) { reply in
            exchange.respond(response(reply))
        } _: { mind, ticket, now, time in
            mind.heartbeat(request, ticket, now: now, time: time)
        }
    }

    private static func response(_ reply: GroupReply) -> ConsumerGroupHeartbeatResponse {
        var response = ConsumerGroupHeartbeatResponse()
        switch reply {
        case .heartbeat(let told):
            response.errorCode = told.error
            response.errorMessage = told.message
            response.memberID = told.memberID
            response.memberEpoch = told.epoch
            response.heartbeatIntervalMs = Int32(clamping: told.interval.inMilliseconds)
            response.assignment = told.assignment.map { set in
                var assignment = ConsumerGroupHeartbeatResponse.Assignment()
                assignment.topicPartitions = set.inOrder.map {
                    .init(topicID: $0.id.uuid, partitions: $0.partitions)
                }
                return assignment
            }
        case .error(let error, let message):
            response.errorCode = error
            response.errorMessage = message
        case .joined, .synced, .left, .offsets, .streams:
            preconditionFailure("Unexpected coordinator reply to ConsumerGroupHeartbeat.")
        }
        return response
    }
}

extension ConsumerHeartbeat {
    fileprivate init(
        _ wire: ConsumerGroupHeartbeatRequest, from client: GroupClient, makesOwnID: Bool
    ) {
        self.init(wire.groupID)
        memberID = wire.memberID
        epoch = wire.memberEpoch
        instanceID = wire.instanceID
        self.client = client
        self.makesOwnID = makesOwnID
        // Most heartbeats are only keep-alives, so skip the remaining fields.
        guard wire.hasNews else { return }
        rackID = wire.rackID
        rebalance = wire.rebalanceTimeoutMs < 0 ? nil : .milliseconds(wire.rebalanceTimeoutMs)
        topics = wire.subscribedTopicNames
        pattern = wire.subscribedTopicRegex
        assignor = wire.serverAssignor
        owned = wire.topicPartitions.map { topics in
            PartitionSet(topics.map { (TopicID($0.topicID), $0.partitions) })
        }
    }
}

extension ConsumerGroupHeartbeatRequest {
    /// True if the heartbeat carries a state change rather than only a keep-alive.
    fileprivate var hasNews: Bool {
        rackID != nil || rebalanceTimeoutMs >= 0 || subscribedTopicNames != nil
            || subscribedTopicRegex != nil || serverAssignor != nil || topicPartitions != nil
    }
}
