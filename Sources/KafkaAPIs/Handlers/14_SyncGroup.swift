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
        let exchange = scope.exchange
        // From v5 the protocol type and protocol name are mandatory (KIP-559).
        if exchange.version >= 5, wire.protocolType == nil || wire.protocolName == nil {
            exchange.respond(response(.error(.inconsistentGroupProtocol)))
            return
        }
        var request = SyncRequest(wire.groupID)
        request.member = MemberClaim(
            wire.memberID, instanceID: wire.groupInstanceID, generation: wire.generationID)
        request.protocolType = wire.protocolType
        request.protocolName = wire.protocolName
        request.assignments = wire.assignments.map { ($0.memberID, $0.assignment) }
        let asked = request
        scope.shard.coordinatorManager.coordinate(asked.groupID) { error in
            exchange.respond(response(.error(told(error))))
        } _: { coordinator in
            coordinator.handle(asked.groupID) { reply in
                exchange.respond(response(reply))
            } _: { mind, ticket, now, time in
                mind.sync(asked, ticket, now: now, time: time)
            }
        }
    }

    /// Maps COORDINATOR_LOAD_IN_PROGRESS, which older clients do not expect, to REBALANCE_IN_PROGRESS, as Kafka does. A
    /// loading coordinator has no state for an earlier rebalance, so the members must rejoin.
    static func told(_ error: ErrorCode) -> ErrorCode {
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
