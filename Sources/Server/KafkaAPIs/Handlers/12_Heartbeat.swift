internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for Heartbeat (v0 to v4), which keeps the session of a classic group member alive.
///
/// - v3: adds the group instance ID for static membership (KIP-345).
enum HeartbeatHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: HeartbeatRequest = try scope.request()
        let context = scope.context
        let group = wire.groupID
        guard !group.isEmpty else { return context.respond(response(.error(.invalidGroupId))) }
        let member = MemberIdentity(
            wire.memberID, instanceID: wire.groupInstanceID, generation: wire.generationID)
        scope.shard.coordinatorManager.withGroupCoordinator(group) { error in
            context.respond(response(.error(clientError(error))))
        } _: { coordinator in
            coordinator.handle(group) { reply in
                context.respond(response(reply))
            } _: { stateMachine, ticket, now, time in
                stateMachine.heartbeat(group, member, ticket, now: now, time: time)
            }
        }
    }

    /// Maps COORDINATOR_LOAD_IN_PROGRESS to success, as Kafka does. Clients do not expect that error from a heartbeat,
    /// and aiokafka stops participating in its group when it receives it.
    static func clientError(_ error: ErrorCode) -> ErrorCode {
        error == .coordinatorLoadInProgress ? .none : error
    }

    private static func response(_ reply: GroupReply) -> HeartbeatResponse {
        guard case .error(let error, _) = reply else {
            preconditionFailure("Unexpected coordinator reply to Heartbeat.")
        }
        return HeartbeatResponse(errorCode: error)
    }
}
