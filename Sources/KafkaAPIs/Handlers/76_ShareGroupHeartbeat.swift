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
        let exchange = scope.exchange
        guard scope.shard.context.servesShareGroups else {
            exchange.respond(response(.error(.unsupportedVersion)))
            return
        }
        var request = ShareHeartbeat(wire.groupID)
        request.memberID = wire.memberID
        request.epoch = wire.memberEpoch
        request.client = GroupClient(of: scope)
        request.rackID = wire.rackID
        request.topics = wire.subscribedTopicNames
        let asked = request
        scope.shard.coordinatorManager.coordinate(asked.groupID) { error in
            exchange.respond(response(.error(error)))
        } _: { coordinator in
            coordinator.handle(asked.groupID) { reply in
                exchange.respond(response(reply))
            } _: { mind, ticket, now, time in
                mind.heartbeat(asked, ticket, now: now, time: time)
            }
        }
    }

    private static func response(_ reply: GroupReply) -> ShareGroupHeartbeatResponse {
        var response = ShareGroupHeartbeatResponse()
        switch reply {
        case .heartbeat(let told):
            response.errorCode = told.error
            response.errorMessage = told.message
            response.memberID = told.memberID
            response.memberEpoch = told.epoch
            response.heartbeatIntervalMs = Int32(clamping: told.interval.inMilliseconds)
            response.assignment = told.assignment.map { set in
                var assignment = ShareGroupHeartbeatResponse.Assignment()
                assignment.topicPartitions = set.inOrder.map {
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
