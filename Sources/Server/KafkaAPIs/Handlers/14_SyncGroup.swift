internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for SyncGroup (v0 to v5), which distributes the leader's assignment to the members of a classic group.
///
/// - v3: adds the group instance ID for static membership (KIP-345).
/// - v5: requires the protocol type and protocol name (KIP-559).
enum SyncGroupHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: SyncGroupRequest = try scope.request()
        let context = scope.context
        if wire.lacksProtocol(in: context.version) {
            context.respond(response(.error(.inconsistentGroupProtocol)))
            return
        }
        guard !wire.groupID.isEmpty else {
            return context.respond(response(.error(.invalidGroupId)))
        }
        var request = SyncRequest(wire.groupID)
        request.member = MemberIdentity(
            wire.memberID, instanceID: wire.groupInstanceID, generation: wire.generationID)
        request.protocolType = wire.protocolType
        request.protocolName = wire.protocolName
        request.assignments = wire.assignments.map { ($0.memberID, $0.assignment) }
        let syncRequest = request
        scope.shard.coordinatorManager.withGroupCoordinator(syncRequest.groupID) { error in
            context.respond(response(.error(clientError(error))))
        } _: { coordinator in
            coordinator.handle(syncRequest.groupID) { reply in
                context.respond(response(reply))
            } _: { stateMachine, ticket, now, time in
                stateMachine.sync(syncRequest, ticket, now: now, time: time)
            }
        }
    }

    /// Maps COORDINATOR_LOAD_IN_PROGRESS, which older clients do not expect, to REBALANCE_IN_PROGRESS, as Kafka does. A
    /// loading coordinator has no state for an earlier rebalance, so the members must rejoin.
    static func clientError(_ error: ErrorCode) -> ErrorCode {
        error == .coordinatorLoadInProgress ? .rebalanceInProgress : error
    }

    private static func response(_ reply: GroupReply) -> SyncGroupResponse {
        var response = SyncGroupResponse()
        switch reply {
        case .error(let error, _):
            response.errorCode = error
        case .synced(let synced):
            response.errorCode = synced.error
            response.protocolType = synced.protocolType
            response.protocolName = synced.protocolName
            response.assignment = synced.assignment
        case .joined, .left, .offsets, .heartbeat, .streams:
            preconditionFailure("Unexpected coordinator reply to SyncGroup.")
        }
        return response
    }
}
