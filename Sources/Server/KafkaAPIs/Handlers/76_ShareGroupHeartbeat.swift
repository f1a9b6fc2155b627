internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ShareGroupHeartbeat (v1), with which a member joins, stays in or leaves a share group (KIP-932). It
/// requires `share.version` 1 or later.
enum ShareGroupHeartbeatHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ShareGroupHeartbeatRequest = try scope.request()
        let context = scope.context
        guard scope.shard.context.servesShareGroups else {
            context.respond(response(.error(.unsupportedVersion)))
            return
        }
        var request = ShareHeartbeat(wire.groupID)
        request.memberID = wire.memberID
        request.epoch = wire.memberEpoch
        request.client = GroupClientInfo(of: scope)
        request.rackID = wire.rackID
        request.topics = wire.subscribedTopicNames
        let heartbeat = request
        scope.shard.coordinatorManager.withGroupCoordinator(heartbeat.groupID) { error in
            context.respond(response(.error(error)))
        } _: { coordinator in
            coordinator.handle(heartbeat.groupID) { reply in
                context.respond(response(reply))
            } _: { stateMachine, ticket, now, time in
                stateMachine.heartbeat(heartbeat, ticket, now: now, time: time)
            }
        }
    }

    private static func response(_ reply: GroupReply) -> ShareGroupHeartbeatResponse {
        var response = ShareGroupHeartbeatResponse()
        switch reply {
        case .heartbeat(let result):
            response.errorCode = result.error
            response.errorMessage = result.message
            response.memberID = result.memberID
            response.memberEpoch = result.epoch
            response.heartbeatIntervalMs = Int32(clamping: result.interval.inMilliseconds)
            response.assignment = result.assignment.map { set in
                var assignment = ShareGroupHeartbeatResponse.Assignment()
                assignment.topicPartitions = set.sortedByTopic.map {
                    .init(topicID: $0.id.uuid, partitions: $0.partitions)
                }
                return assignment
            }
        case .error(let error, let message):
            response.errorCode = error
            response.errorMessage = message
        case .joined, .synced, .left, .offsets, .streams:
            preconditionFailure("Unexpected coordinator reply to ShareGroupHeartbeat.")
        }
        return response
    }
}
