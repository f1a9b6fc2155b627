internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import PrivateMessages
internal import RequestDispatch
internal import ServerCore

/// The handler for ListDeletedTopics (v0), a private API. It runs on the active controller, and lists the deleted
/// topics on which the client has the DESCRIBE permission.
enum ListDeletedTopicsHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<ListDeletedTopicsRequest> {
        let access = scope.access
        return { request, _, driver, completion in
            let id = request.topicID.isZero ? nil : TopicID(request.topicID)
            driver.execute { (controller, _) -> ControllerResult<[DeletedTopicListing]> in
                ControllerResult(
                    [], controller.listDeletedTopics(id: id) { access.canSee(.topic, $0) })
            } completion: { outcome in
                completion(
                    ListDeletedTopicsResponse(
                        errorCode: outcome.rejection?.code ?? .none,
                        errorMessage: outcome.rejection?.message, topics: outcome.value ?? []))
            }
        }
    }
}
