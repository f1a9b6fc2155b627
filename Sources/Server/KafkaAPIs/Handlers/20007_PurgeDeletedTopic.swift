internal import Controller
internal import KRaftServer
internal import Model
internal import PrivateMessages
internal import RequestDispatch
internal import ServerCore

/// The handler for PurgeDeletedTopic (v0), a private API. It runs on the active controller, which also checks the
/// DELETE permission on the topic because only it can reliably resolve the topic ID.
enum PurgeDeletedTopicHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<PurgeDeletedTopicRequest> {
        let access = scope.access
        return { request, _, driver, completion in
            driver.execute { controller, _ throws(ControllerError) in
                try controller.purgeDeletedTopic(TopicID(request.topicID)) {
                    access?.authorize(.delete, .topic, $0) != false && access.canSee(.topic, $0)
                }
            } completion: { outcome in
                completion(
                    PurgeDeletedTopicResponse(
                        errorCode: outcome.rejection?.code ?? .none,
                        errorMessage: outcome.rejection?.message))
            }
        }
    }
}
