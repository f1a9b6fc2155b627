internal import Coordinators
internal import Groups
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire

extension RequestScope {
    /// Runs `operation` on the state machine of the group's coordinator, and responds when its result is committed.
    ///
    /// - Parameter response: Converts the coordinator's reply. It receives `.error` if this broker cannot serve the
    ///   group.
    func submit<Response: ResponseMessage>(
        toGroup groupID: Identifier, response: @escaping @Sendable (GroupReply) -> Response,
        operation:
            @escaping @Sendable (inout GroupCoordinatorShard, RequestTicket, Instant, Timestamp) ->
            [GroupEffect]
    ) {
        let context = context
        shard.coordinatorManager.withGroupCoordinator(
            groupID, onRejection: { context.respond(response(.error($0))) }
        ) { coordinator in
            let timer = context.quota?.startTimer()
            coordinator.handle(groupID, { context.respond(response($0)) }, operation)
            timer?.stop()
        }
    }
}
