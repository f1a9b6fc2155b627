internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import Ports
internal import PrivateMessages
internal import RequestDispatch
internal import ServerCore

/// The handler for UndeleteTopic (v0), a private API. It runs on the active controller, which also authorizes the
/// request because only it can reliably resolve the topic ID.
///
/// The client needs DELETE on the topic, and CREATE on the new name or on the cluster. To undelete the topic under
/// another name, the client also needs READ on the topic and WRITE on the new name.
enum UndeleteTopicHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<UndeleteTopicRequest> {
        let (access, context, node) = (scope.access, scope.context, scope.shard.context.node)
        return { request, _, driver, completion in
            let quota = ControllerMutationQuota(of: context, node, driver, strictFrom: 0)
            let date = driver.loop.wallTime
            let undeletion = TopicUndeletion(
                id: TopicID(request.topicID),
                newName: request.newName.isEmpty ? nil : request.newName,
                allowsDataLoss: request.allowsDataLoss)
            driver.execute { (controller, _) throws(ControllerError) -> ControllerResult<Void> in
                var memory = PartitionMemoryCheck(
                    on: node, image: controller.image, newTopics: [request.newName])
                do throws(ControllerError) {
                    let result = try controller.undeleteTopic(
                        undeletion, at: date,
                        validate: { (old, new) throws(ControllerError) in
                            try checkUndeletion(of: old, as: new, access)
                        }, isWithinQuota: { memory.allows($0, quota: quota) })
                    return ControllerResult(result.records, ())
                } catch {
                    throw memory.lastRejection ?? error
                }
            } completion: { outcome in
                completion(
                    UndeleteTopicResponse(
                        throttleTimeMs: quota.throttleTimeMs,
                        errorCode: outcome.rejection?.code ?? .none,
                        errorMessage: outcome.rejection?.message))
            }
        }
    }

    private static func checkUndeletion(
        of old: Identifier, as new: Identifier, _ access: RequestAuthorizer?
    ) throws(ControllerError) {
        if let access {
            guard access.isAllowed(.describe, .topic, old), access.authorize(.delete, .topic, old),
                access.isAllowed(.create) || access.authorize(.create, .topic, new)
            else {
                throw ControllerError(
                    .topicAuthorizationFailed,
                    "Undeleting a topic requires the DELETE permission on it, and the CREATE "
                        + "permission on the restored topic.")
            }
            // The ACLs of the new name apply to the records afterwards, so a new name amounts to copying them.
            guard
                old == new
                    || access.authorize(.read, .topic, old) && access.authorize(.write, .topic, new)
            else {
                throw ControllerError(
                    .topicAuthorizationFailed,
                    "Undeleting a topic under another name requires the READ permission on it, and "
                        + "the WRITE permission on the new name.")
            }
        }
        guard old == new || !InternalTopics.contains(new) else {
            throw ControllerError(
                .invalidTopicException, "The name '\(new)' is reserved for an internal topic.")
        }
    }
}
