internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for DeleteGroups (v0 to v3), which deletes groups and their committed offsets (KIP-229).
///
/// - v3: adds an error message for each group (KIP-1331).
enum DeleteGroupsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DeleteGroupsRequest = try scope.request()
        let context = scope.context
        let groups = wire.groupsNames
        typealias GroupResult = DeleteGroupsResponse.DeletableGroupResult
        GroupCoordinatorQuery<GroupResult>.run(on: scope.shard.coordinatorManager, groups) {
            index, error in
            GroupResult(groupID: groups[index], errorCode: error)
        } query: { coordinator, index, reply in
            coordinator.handle(groups[index]) { groupReply in
                guard case .error(let error, let message) = groupReply else {
                    preconditionFailure("Unexpected coordinator reply to DeleteGroups.")
                }
                reply(GroupResult(groupID: groups[index], errorCode: error, errorMessage: message))
            } _: { stateMachine, ticket, now, time in
                stateMachine.delete(groups[index], ticket, now: now, time: time)
            }
        } finish: { results in
            context.respond(DeleteGroupsResponse(results: results))
        }
    }
}
