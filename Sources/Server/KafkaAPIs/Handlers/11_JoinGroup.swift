internal import Bytes
internal import Configuration
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for JoinGroup (v0 to v9), which adds a member to a classic group or rejoins it during a rebalance.
///
/// - v1: adds the rebalance timeout (KIP-62).
/// - v4: a new member receives MEMBER_ID_REQUIRED and must rejoin with the assigned ID (KIP-394).
/// - v5: adds the group instance ID for static membership (KIP-345).
/// - v7: returns the protocol type, and the protocol name can be null (KIP-559).
/// - v8: adds the reason for joining (KIP-800).
/// - v9: can instruct a static leader to skip the assignment (KIP-814).
enum JoinGroupHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: JoinGroupRequest = try scope.request()
        let context = scope.context
        let request = JoinRequest(wire, scope)
        let settings = scope.shard.context.brokerSettings
        if let error = request.validationError(
            minSessionTimeout: settings.duration("group.min.session.timeout.ms"),
            maxSessionTimeout: settings.duration("group.max.session.timeout.ms"))
        {
            var rejection = response(.error(error), context.version)
            rejection.memberID = request.memberID
            return context.respond(rejection)
        }
        scope.submit(toGroup: wire.groupID) { reply in
            response(reply, context.version)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.join(request, ticket, now: now, time: time)
        }
    }

    private static func response(_ reply: GroupReply, _ version: Int16) -> JoinGroupResponse {
        var response = JoinGroupResponse(protocolName: version >= 7 ? nil : "")
        switch reply {
        case .joined(let joined):
            response.errorCode = joined.error
            response.generationID = joined.generation
            response.protocolType = joined.protocolType
            if let name = joined.protocolName, !name.isEmpty { response.protocolName = name }
            response.leader = joined.leader
            response.skipAssignment = joined.skipsAssignment
            response.memberID = joined.memberID
            response.members = joined.members.map { member in
                JoinGroupResponse.JoinGroupResponseMember(
                    memberID: member.id, groupInstanceID: member.instanceID,
                    metadata: member.metadata)
            }
        case .error(let error, _):
            response.errorCode = error
        case .synced, .left, .offsets, .heartbeat, .streams:
            preconditionFailure("Unexpected coordinator reply to JoinGroup.")
        }
        return response
    }
}

extension JoinRequest {
    fileprivate init(_ wire: JoinGroupRequest, _ scope: RequestScope) {
        self.init(wire.groupID)
        memberID = wire.memberID
        instanceID = wire.groupInstanceID
        client = GroupClientInfo(of: scope)
        sessionTimeout = .milliseconds(wire.sessionTimeoutMs)
        // v0 has no rebalance timeout and uses the session timeout instead.
        rebalanceTimeout =
            wire.rebalanceTimeoutMs < 0
            ? sessionTimeout : .milliseconds(wire.rebalanceTimeoutMs)
        protocolType = wire.protocolType
        protocols = wire.protocols.map { ClassicProtocol($0.name, $0.metadata) }
        reason = wire.reason
        requiresKnownMemberID = scope.context.version >= 4
        skipsAssignment = scope.context.version >= 9
    }
}

extension GroupClientInfo {
    init(of scope: RequestScope) {
        self.init(
            id: scope.context.header.clientID ?? "",
            host: scope.connection?.displayHost ?? PeerAddress.displayHost(of: scope.context.peer))
    }
}
