internal import Controller
internal import Model
internal import PrivateMessages
internal import RequestDispatch
internal import ServerCore
internal import WireMessages

/// The handler for AttachTopic (v0), a private API. It creates a topic with the topic ID of segments that already exist
/// in remote storage (docs/design/tiered-storage.md). It runs on the active controller.
enum AttachTopicHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<AttachTopicRequest> {
        let (access, context, node) = (scope.access, scope.context, scope.shard.context.node)
        return { request, _, driver, completion in
            var topic = NewTopic(
                name: request.name, partitions: request.numPartitions,
                replicationFactor: request.replicationFactor, assignments: [],
                configs: request.configs.map { (name: $0.name, value: $0.value) })
            topic.attachment = (TopicID(request.topicID), LeaderEpoch(request.leaderEpoch))
            let quota = ControllerMutationQuota(of: context, node, driver, strictFrom: 0)
            CreateTopicsHandler.create(
                [topic], options: (request.timeoutMs, validateOnly: false), driver, quota,
                access: access, node: node
            ) { created in
                completion(
                    AttachTopicResponse(
                        throttleTimeMs: created.throttleTimeMs,
                        errorCode: created.topics.first?.errorCode ?? .unknownServerError,
                        errorMessage: created.topics.first?.errorMessage))
            }
        }
    }
}
