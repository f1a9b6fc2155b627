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
    private static let absenceFrom: Int16 = 6

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DescribeGroupsRequest = try scope.request()
        let exchange = scope.exchange
        let groups = scope.limitingRepeats(wire.groups)
        let wantsHistory = GroupHistory.isAsked(by: wire.unknownTaggedFields)
        let access = scope.access
        GroupQuery<DescribeGroupsResponse.DescribedGroup>.run(on: scope.shard.coordinatorManager, groups) {
            index, error in
            var shown = DescribeGroupsResponse.DescribedGroup()
            shown.groupID = groups[index]
            shown.errorCode = error
            return shown
        } ask: { coordinator, index, reply in
            let group = groups[index]
            coordinator.whenCommitted(group) { error in
                var shown = DescribeGroupsResponse.DescribedGroup()
                shown.groupID = group
                shown.errorCode = error
                if error == .none {
                    shown.show(coordinator.mind.describeClassic(group), exchange.version)
                    if wire.includeAuthorizedOperations {
                        shown.authorizedOperations = access.operations(onGroup: group)
                    }
                    shown.unknownTaggedFields = GroupHistory.fields(
                        coordinator.mind.history(of: group), isAsked: wantsHistory)
                }
                reply(shown)
            }
        } finish: { shown in
            var response = DescribeGroupsResponse()
            response.groups = shown
            exchange.respond(response)
        }
    }

    fileprivate static func absence(_ group: Identifier, _ version: Int16) -> (ErrorCode, String?) {
        guard version >= absenceFrom else { return (.none, nil) }
        return (.groupIdNotFound, "Group \(group) not found.")
    }
}

extension DescribeGroupsResponse.DescribedGroup {
    fileprivate mutating func show(_ found: ClassicDescription?, _ version: Int16) {
        guard let found else {
            groupState = "Dead"
            (errorCode, errorMessage) = DescribeGroupsHandler.absence(groupID, version)
            return
        }
        groupState = found.state
        protocolType = found.protocolType
        protocolData = found.protocolName
        members = found.members.map { member in
            var shown = DescribeGroupsResponse.DescribedGroupMember()
            shown.memberID = member.id
            shown.groupInstanceID = member.instanceID
            shown.clientID = member.client.id
            shown.clientHost = member.client.host
            shown.memberMetadata = member.metadata
            shown.memberAssignment = member.assignment
            return shown
        }
    }
}
