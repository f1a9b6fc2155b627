internal import Bytes
internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeGroups (v0 to v6), which describes classic groups. A client can request the rebalance
/// history with a Martlet-specific tagged field.
///
/// - v3: can return authorized operations (KIP-430).
/// - v4: returns group instance IDs (KIP-345).
/// - v6: returns GROUP_ID_NOT_FOUND for an unknown group (KIP-1043).
enum DescribeGroupsHandler {
    /// The first version in which an unknown group is an error. Earlier versions report it in the Dead state.
    private static let groupNotFoundFrom: Int16 = 6

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DescribeGroupsRequest = try scope.request()
        let context = scope.context
        let groups = scope.limitingRepeats(wire.groups)
        let wantsHistory = GroupHistory.isRequested(by: wire.unknownTaggedFields)
        let access = scope.access
        GroupCoordinatorQuery<DescribeGroupsResponse.DescribedGroup>.run(
            on: scope.shard.coordinatorManager, groups
        ) {
            index, error in
            var described = DescribeGroupsResponse.DescribedGroup()
            described.groupID = groups[index]
            described.errorCode = error
            return described
        } query: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var described = DescribeGroupsResponse.DescribedGroup()
                described.groupID = group
                described.errorCode = error
                if error == .none {
                    described.populate(
                        coordinator.stateMachine.describeClassic(group), context.version)
                    if wire.includeAuthorizedOperations {
                        described.authorizedOperations = access.operations(onGroup: group)
                    }
                    described.unknownTaggedFields = GroupHistory.fields(
                        coordinator.stateMachine.history(of: group), isRequested: wantsHistory)
                }
                reply(described)
            }
        } finish: { described in
            var response = DescribeGroupsResponse()
            response.groups = described
            context.respond(response)
        }
    }

    fileprivate static func groupNotFoundError(_ group: Identifier, _ version: Int16) -> (
        ErrorCode, String?
    ) {
        guard version >= groupNotFoundFrom else { return (.none, nil) }
        return (.groupIdNotFound, "Group \(group) not found.")
    }
}

extension DescribeGroupsResponse.DescribedGroup {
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
            var described = DescribeGroupsResponse.DescribedGroupMember()
            described.memberID = member.id
            described.groupInstanceID = member.instanceID
            described.clientID = member.client.id
            described.clientHost = member.client.host
            described.memberMetadata = member.metadata
            described.memberAssignment = member.assignment
            return described
        }
    }
}
