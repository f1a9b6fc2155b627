internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for LeaveGroup (v0 to v5), which removes members from a group.
///
/// - v3: removes several members, by member ID or group instance ID (KIP-345).
/// - v5: adds the reason for leaving (KIP-800).
enum LeaveGroupHandler {
    private static let batchedFrom: Int16 = 3

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: LeaveGroupRequest = try scope.request()
        let context = scope.context
        let group = wire.groupID
        guard !group.isEmpty else {
            return context.respond(LeaveGroupResponse(errorCode: .invalidGroupId))
        }
        let members =
            context.version >= batchedFrom
            ? wire.members.map {
                LeaveRequest(
                    memberID: $0.memberID, instanceID: $0.groupInstanceID, reason: $0.reason)
            } : [LeaveRequest(memberID: wire.memberID, instanceID: nil, reason: nil)]
        scope.submit(toGroup: group) { reply in
            response(reply, members, context.version)
        } operation: { stateMachine, ticket, now, time in
            stateMachine.leave(group, members, ticket, now: now, time: time)
        }
    }

    private static func response(
        _ reply: GroupReply, _ members: [LeaveRequest], _ version: Int16
    ) -> LeaveGroupResponse {
        var response = LeaveGroupResponse()
        switch reply {
        case .error(let error, _):
            response.errorCode = error
        case .left(let codes) where version < batchedFrom:
            response.errorCode = codes.first ?? .none
        case .left(let codes):
            response.members = zip(members, codes).map { member, code in
                LeaveGroupResponse.MemberResponse(
                    memberID: member.memberID, groupInstanceID: member.instanceID, errorCode: code)
            }
        case .joined, .synced, .offsets, .heartbeat, .streams:
            preconditionFailure("Unexpected coordinator reply to LeaveGroup.")
        }
        return response
    }
}
