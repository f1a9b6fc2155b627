internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeGroups (v0 to v6), which describes classic groups. A client can request the rebalance
/// history with an extension field.
///
/// - v3: can return authorized operations (KIP-430).
/// - v4: returns group instance IDs (KIP-345).
/// - v6: returns GROUP_ID_NOT_FOUND for an unknown group (KIP-1043).
enum DescribeGroupsHandler {
    /// The first DescribeGroups version in which an unknown group is an error. Earlier versions report it in the Dead
    /// state.
    private static let groupNotFoundFrom: Int16 = 6

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeGroupsRequest = try scope.request()
        let version = scope.context.version
        scope.describeGroups(request, into: \.groups) { group, coordinator in
            group.populate(coordinator.stateMachine.describeClassic(group.groupID), version)
        }
    }

    fileprivate static func groupNotFoundError(_ group: Identifier, _ version: Int16) -> (
        ErrorCode, String?
    ) {
        guard version >= groupNotFoundFrom else { return (.none, nil) }
        return (.groupIdNotFound, "Group \(group) not found.")
    }
}

extension DescribeGroupsRequest: GroupDescribeRequest {
    var groupIDs: [Identifier] { groups }
}

extension DescribeGroupsResponse.DescribedGroup: GroupDescription {
    /// Empty, because the subscriptions and assignments of a classic group are opaque bytes.
    var topicNames: [Identifier] { [] }

    fileprivate mutating func populate(_ found: DescribedClassicGroup?, _ version: Int16) {
        guard let found else {
            groupState = "Dead"
            (errorCode, errorMessage) = DescribeGroupsHandler.groupNotFoundError(groupID, version)
            return
        }
        groupState = found.state
        protocolType = found.protocolType
        protocolData = found.protocolName
        members = found.members.map { member in
            DescribeGroupsResponse.DescribedGroupMember(
                memberID: member.id, groupInstanceID: member.instanceID, clientID: member.client.id,
                clientHost: member.client.host, memberMetadata: member.metadata,
                memberAssignment: member.assignment)
        }
    }
}
