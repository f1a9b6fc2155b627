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
    private typealias Response = ConsumerGroupHeartbeatResponse

    /// The first ConsumerGroupHeartbeat version in which members generate their own member IDs.
    private static let clientGeneratedIDFrom: Int16 = 1

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ConsumerGroupHeartbeatRequest = try scope.request()
        let context = scope.context
        let shard = scope.shard
        guard shard.coordinatorManager.servesConsumerGroups else {
            context.respond(Response(reply: .error(.unsupportedVersion)))
            return
        }
        let request = ConsumerHeartbeat(
            wire, from: GroupClientInfo(of: scope),
            generatesMemberID: context.version >= clientGeneratedIDFrom)
        let settings = shard.context.brokerSettings
        shard.coordinatorManager.withGroupCoordinator(request.groupID) { error in
            // As in Kafka, any broker rejects an invalid request.
            let invalid = request.validationError(
                assignors: GroupSettings(settings).consumer.assignors)
            context.respond(Response(reply: invalid.map { .heartbeat($0) } ?? .error(error)))
        } _: { coordinator in
            coordinator.recordHeartbeat(
                from: context.principal, in: request.groupID,
                subscribing: request.pattern?.isEmpty == false)
            guard let pattern = request.pattern, !pattern.isEmpty, request.epoch >= 0 else {
                processHeartbeat(coordinator, request, context)
                return
            }
            coordinator.validateRegex(pattern, in: request.groupID) { error in
                context.respond(Response(reply: .error(error)))
            } _: { coordinator, syntaxError in
                var checked = request
                checked.patternSyntaxError = syntaxError.map { "\($0)" }
                processHeartbeat(coordinator, checked, context)
            }
        }
    }

    private static func processHeartbeat(
        _ coordinator: GroupCoordinator, _ request: ConsumerHeartbeat, _ context: RequestContext
    ) {
        coordinator.handle(request.groupID) { reply in
            context.respond(Response(reply: reply))
        } _: { stateMachine, ticket, now, time in
            stateMachine.heartbeat(request, ticket, now: now, time: time)
        }
    }
}

extension ConsumerGroupHeartbeatResponse: GroupHeartbeatResponse {
    mutating func setAssignment(_ partitions: PartitionSet) {
        assignment = Assignment(
            topicPartitions: partitions.sortedByTopic.map {
                .init(topicID: $0.id.uuid, partitions: $0.partitions)
            })
    }
}

extension ConsumerHeartbeat {
    fileprivate init(
        _ wire: ConsumerGroupHeartbeatRequest, from client: GroupClientInfo, generatesMemberID: Bool
    ) {
        self.init(wire.groupID)
        memberID = wire.memberID
        epoch = wire.memberEpoch
        instanceID = wire.instanceID
        self.client = client
        self.generatesMemberID = generatesMemberID
        // Most heartbeats are only keep-alives, so skip the remaining fields.
        guard wire.hasStateChange else { return }
        rackID = wire.rackID
        rebalanceTimeout =
            wire.rebalanceTimeoutMs < 0 ? nil : .milliseconds(wire.rebalanceTimeoutMs)
        topics = wire.subscribedTopicNames
        pattern = wire.subscribedTopicRegex
        assignor = wire.serverAssignor
        // A joining member must send an empty list. A list of topics without partitions is as invalid as no list.
        guard wire.memberEpoch != 0 || wire.topicPartitions?.isEmpty == true else { return }
        owned = wire.topicPartitions.map { topics in
            PartitionSet(topics.map { (TopicID($0.topicID), $0.partitions) })
        }
    }
}

extension ConsumerGroupHeartbeatRequest {
    /// True if the heartbeat carries a state change rather than only a keep-alive.
    fileprivate var hasStateChange: Bool {
        rackID != nil || rebalanceTimeoutMs >= 0 || subscribedTopicNames != nil
            || subscribedTopicRegex != nil || serverAssignor != nil || topicPartitions != nil
    }
}
