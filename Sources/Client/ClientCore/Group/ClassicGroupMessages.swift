package import Bytes
package import Model
package import WireMessages

/// The requests of the classic group protocol, which consumers and all other group members share.
extension ConsumerGroupMetadata {
    package func joinRequest(
        protocolType: Identifier, protocols: [(name: Identifier, metadata: SharedBytes)],
        sessionTimeout: Duration, rebalanceTimeout: Duration
    ) -> JoinGroupRequest {
        JoinGroupRequest(
            groupID: groupID, sessionTimeoutMs: Int32(clamping: sessionTimeout.inMilliseconds),
            rebalanceTimeoutMs: Int32(clamping: rebalanceTimeout.inMilliseconds),
            memberID: memberID, groupInstanceID: instanceID, protocolType: protocolType,
            protocols: protocols.map { .init(name: $0, metadata: $1) })
    }

    package func syncRequest(
        protocolType: Identifier, protocolName: Identifier,
        assignments: [(memberID: Identifier, assignment: SharedBytes)]
    ) -> SyncGroupRequest {
        SyncGroupRequest(
            groupID: groupID, generationID: epoch, memberID: memberID, groupInstanceID: instanceID,
            protocolType: protocolType, protocolName: protocolName,
            assignments: assignments.map { .init(memberID: $0, assignment: $1) })
    }

    package var heartbeatRequest: HeartbeatRequest {
        HeartbeatRequest(
            groupID: groupID, generationID: epoch, memberID: memberID, groupInstanceID: instanceID)
    }

    package func leaveRequest(reason: String?) -> LeaveGroupRequest {
        LeaveGroupRequest(groupID: groupID, members: [.init(memberID: memberID, reason: reason)])
    }
}
