internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import Ports
internal import ServerCore
internal import WireMessages

/// The handler for the commands that list, undelete and purge deleted topics. A command is a tagged field of a
/// DeleteTopics request without topics, so a broker forwards it and an Apache Kafka controller ignores it.
///
/// | Command | Required permissions |
/// |---|---|
/// | list | DESCRIBE on each listed topic |
/// | purge | DELETE on the topic |
/// | undelete | DELETE on the topic, and CREATE on the new name or on the cluster |
/// | undelete under another name | in addition READ on the topic, and WRITE on the new name |
enum DeletedTopicsHandler {
    static func handle(
        _ command: DeletedTopicsCommand, _ driver: ControllerDriver, _ access: RequestAuthorizer?,
        _ quota: ControllerMutationQuota?, node: Node? = nil,
        completion: @escaping (DeletedTopicsResult) -> Void
    ) {
        let id = TopicID(command.topicID)
        let date = driver.loop.wallTime
        driver.execute {
            (controller, _) throws(ControllerError) -> ControllerResult<DeletedTopicsResult> in
            switch DeletedTopicsAction(rawValue: command.actionCode) {
            case .list:
                let topics = controller.listDeletedTopics(id: id == .zero ? nil : id) {
                    access.canSee(.topic, $0)
                }
                return ControllerResult([], DeletedTopicsResult(topics: topics))
            case .undelete:
                let request = TopicUndeletion(
                    id: id, newName: command.newName.isEmpty ? nil : command.newName,
                    allowsDataLoss: command.allowsDataLoss)
                var memory = PartitionMemoryCheck(
                    on: node, image: controller.image, newTopics: [command.newName])
                do throws(ControllerError) {
                    let result = try controller.undeleteTopic(
                        request, at: date,
                        validate: { (old, new) throws(ControllerError) in
                            try checkUndeletion(of: old, as: new, access)
                        }, isWithinQuota: { memory.allows($0, quota: quota) })
                    return ControllerResult(result.records, DeletedTopicsResult())
                } catch {
                    throw memory.lastRejection ?? error
                }
            case .purge:
                let result = try controller.purgeDeletedTopic(id) {
                    access?.authorize(.delete, .topic, $0) != false && access.canSee(.topic, $0)
                }
                return ControllerResult(result.records, DeletedTopicsResult())
            case nil:
                throw ControllerError(
                    .invalidRequest, "The action \(command.actionCode) is not supported.")
            }
        } completion: { outcome in
            switch outcome {
            case .success(let result): completion(result)
            case .failure(let error):
                completion(DeletedTopicsResult(code: error.code.rawValue, message: error.message))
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
