internal import Bytes
internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for DeleteTopics (v1 to v6, KIP-4). It runs on the active controller, which also authorizes each topic
/// because only it can reliably resolve topic IDs.
///
/// - v3: returns TOPIC_DELETION_DISABLED instead of INVALID_REQUEST if deletion is disabled.
/// - v5: returns THROTTLING_QUOTA_EXCEEDED if the client exceeds its mutation quota (KIP-599).
/// - v6: can identify topics by ID (KIP-516).
enum DeleteTopicsHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<DeleteTopicsRequest> {
        let (access, context, node) = (scope.access, scope.context, scope.shard.context.node)
        return { request, version, driver, completion in
            let quota = ControllerMutationQuota(of: context, node, driver, strictFrom: 5)
            handle(request, version: version, driver, access, quota, completion: completion)
        }
    }

    /// Deletes the requested topics and responds with a result for each.
    ///
    /// - Parameter access: The client's authorization checks. Nil if no authorizer is configured.
    static func handle(
        _ request: DeleteTopicsRequest, version: Int16, _ driver: ControllerDriver,
        _ access: RequestAuthorizer?, _ quota: ControllerMutationQuota? = nil,
        completion: @escaping (DeleteTopicsResponse) -> Void
    ) {
        let states = version >= 6 ? request.topics : request.topicNames.map { .init(name: $0) }
        let selectors = states.compactMap(selector)
        driver.execute(
            commitTimeout: Duration(timeoutMs: request.timeoutMs),
            onTimeout: { results, error in results.map { $0.replacingSuccess(with: error) } }
        ) { controller, _ throws(ControllerError) in
            let image = controller.image
            return try controller.deleteTopics(
                selectors, at: driver.loop.wallTime,
                isAllowed: { isAuthorized(toDelete: $0, in: image, access) },
                isWithinQuota: quota.allows)
        } completion: { outcome in
            var response = DeleteTopicsResponse(throttleTimeMs: quota.throttleTimeMs)
            var results = outcome.value?.makeIterator()
            var answered: Set<TopicSelector?> = []
            for state in states {
                if selector(state) == nil {
                    response.responses.append(
                        errorEntry(
                            state,
                            ControllerError(.invalidRequest, "Specify either a name or an ID.")))
                } else if let result = results?.next() {
                    // As in Kafka, a topic that the request lists twice has one result.
                    guard answered.insert(selector(state)).inserted else { continue }
                    response.responses.append(makeEntry(result))
                } else {
                    let cause = outcome.rejection ?? ControllerError(.unknownServerError)
                    response.responses.append(errorEntry(state, clientError(cause, version)))
                }
            }
            completion(response)
        }
    }

    /// Returns true if the client is authorized to request the deletion of the topic `name`. Two special rules apply,
    /// as in Kafka:
    /// - The DELETE permission on the cluster covers every topic.
    /// - If the topic does not exist, the DESCRIBE permission on the topic is enough. The client then receives an
    ///   unknown topic error instead of an authorization error.
    private static func isAuthorized(
        toDelete name: Identifier, in image: MetadataImage, _ access: RequestAuthorizer?
    ) -> Bool {
        guard let access, !access.isAllowed(.delete) else { return true }
        if image.topicID(named: name) == nil, access.isAllowed(.describe, .topic, name) {
            return true
        }
        return access.authorize(.delete, .topic, name) && access.authorize(.describe, .topic, name)
    }

    /// Returns the topic name or ID of a DeleteTopics entry, or nil if the entry has both or neither.
    private static func selector(_ state: DeleteTopicsRequest.DeleteTopicState) -> TopicSelector? {
        switch (state.name, state.topicID.isZero) {
        case (let name?, true): .name(name)
        case (nil, false): .id(TopicID(state.topicID))
        default: nil
        }
    }

    /// Maps TOPIC_DELETION_DISABLED to INVALID_REQUEST for versions before v3.
    private static func clientError(_ error: ControllerError, _ version: Int16) -> ControllerError {
        guard error.code == .topicDeletionDisabled, version < 3 else { return error }
        return ControllerError(.invalidRequest, error.message)
    }

    private static func makeEntry(_ result: TopicDeletionResult)
        -> DeleteTopicsResponse.DeletableTopicResult
    {
        DeleteTopicsResponse.DeletableTopicResult(
            name: result.name, topicID: result.id.uuid, errorCode: result.error?.code ?? .none,
            errorMessage: result.error?.message)
    }

    private static func errorEntry(
        _ state: DeleteTopicsRequest.DeleteTopicState, _ error: ControllerError
    ) -> DeleteTopicsResponse.DeletableTopicResult {
        makeEntry(TopicDeletionResult(name: state.name, id: TopicID(state.topicID), error: error))
    }
}
