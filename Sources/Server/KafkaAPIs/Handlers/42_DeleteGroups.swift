internal import Bytes
internal import Coordinators
internal import Groups
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import WireMessages

/// The handler for DeleteGroups (v0 to v2), which deletes groups and their committed offsets (KIP-229).
enum DeleteGroupsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: DeleteGroupsRequest = try scope.request()
        let context = scope.context
        let groups = wire.groupsNames
        GroupCoordinatorQuery<ErrorCode>.run(on: scope.shard.coordinatorManager, groups) {
            _, error in
            error
        } query: { coordinator, index, reply in
            coordinator.handle(groups[index]) { groupReply in
                guard case .error(let error, _) = groupReply else {
                    preconditionFailure("Unexpected coordinator reply to DeleteGroups.")
                }
                reply(error)
            } _: { stateMachine, ticket, now, time in
                stateMachine.delete(groups[index], ticket, now: now, time: time)
            }
        } finish: { codes in
            var response = DeleteGroupsResponse()
            response.results = zip(groups, codes).map { group, code in
                var result = DeleteGroupsResponse.DeletableGroupResult()
                result.groupID = group
                result.errorCode = code
                return result
            }
            context.respond(response)
        }
    }
}
