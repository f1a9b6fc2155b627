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
    private typealias Response = ShareGroupHeartbeatResponse

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: ShareGroupHeartbeatRequest = try scope.request()
        let context = scope.context
        guard scope.shard.context.servesShareGroups else {
            context.respond(Response(reply: .error(.unsupportedVersion)))
            return
        }
        var request = ShareHeartbeat(wire.groupID)
        request.memberID = wire.memberID
        request.epoch = wire.memberEpoch
        request.client = GroupClientInfo(of: scope)
        request.rackID = wire.rackID
        request.topics = wire.subscribedTopicNames
        // As in Kafka, any broker rejects an invalid request.
        if let reply = request.validationError {
            return context.respond(Response(reply: .heartbeat(reply)))
        }
        let heartbeat = request
        scope.submit(toGroup: heartbeat.groupID) { reply in
            Response(reply: reply)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.heartbeat(heartbeat, ticket, now: now, time: time)
        }
    }
}

extension ShareGroupHeartbeatResponse: GroupHeartbeatResponse {
    mutating func setAssignment(_ partitions: PartitionSet) {
        assignment = Assignment(
            topicPartitions: partitions.sortedByTopic.map {
                .init(topicID: $0.id.uuid, partitions: $0.partitions)
            })
    }
}
