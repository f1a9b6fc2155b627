internal import Controller
internal import KRaftServer
internal import Model
internal import RequestDispatch
internal import ServerCore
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
        let (access, exchange, node) = (scope.access, scope.exchange, scope.shard.context.node)
        return { request, version, driver, answer in
            let quota = MutationQuota(of: exchange, node, driver, refusesFrom: 5)
            handle(request, version: version, driver, access, quota, answer: answer)
        }
    }

    /// - Parameter access: The client's authorization checks. Nil if no authorizer is configured.
    static func handle(
        _ request: DeleteTopicsRequest, version: Int16, _ driver: ControllerDriver,
        _ access: Access?, _ quota: MutationQuota? = nil,
        answer: @escaping (DeleteTopicsResponse) -> Void
    ) {
        let states = version >= 6 ? request.topics : request.topicNames.map(named)
        let meant = states.compactMap(selector)
        driver.decide(
            patience: Duration(patienceMs: request.timeoutMs),
            late: { results, error in results.map { $0.overtaken(by: error) } }
        ) { controller, _ throws(ControllerError) in
            try controller.deleteTopics(
                meant,
                isAllowed: {
                    access?.may(.delete, .topic, $0) != false && access.canSee(.topic, $0)
                },
                isWithinQuota: quota.allows)
        } completion: { outcome in
            var response = DeleteTopicsResponse()
            response.throttleTimeMs = quota.throttleTimeMs
            var results = outcome.value?.makeIterator()
            for state in states {
                if selector(state) == nil {
                    response.responses.append(
                        refused(
                            state,
                            ControllerError(.invalidRequest, "Specify either a name or an ID.")))
                } else if let result = results?.next() {
                    response.responses.append(shown(result))
                } else {
                    let cause = outcome.refusal ?? ControllerError(.unknownServerError)
                    response.responses.append(refused(state, adapted(cause, version)))
                }
            }
            answer(response)
        }
    }

    private static func named(_ name: Identifier) -> DeleteTopicsRequest.DeleteTopicState {
        var state = DeleteTopicsRequest.DeleteTopicState()
        state.name = name
        return state
    }

    /// Returns nil unless the entry has exactly one of a topic name and a topic ID.
    private static func selector(_ state: DeleteTopicsRequest.DeleteTopicState) -> TopicSelector? {
        switch (state.name, state.topicID.isZero) {
        case (let name?, true): .name(name)
        case (nil, false): .id(TopicID(state.topicID))
        default: nil
        }
    }

    /// Maps TOPIC_DELETION_DISABLED to INVALID_REQUEST for versions before v3.
    private static func adapted(_ error: ControllerError, _ version: Int16) -> ControllerError {
        guard error.code == .topicDeletionDisabled, version < 3 else { return error }
        return ControllerError(.invalidRequest, error.message)
    }

    private static func shown(_ result: TopicDeletion) -> DeleteTopicsResponse.DeletableTopicResult
    {
        var shown = DeleteTopicsResponse.DeletableTopicResult()
        shown.name = result.name
        shown.topicID = result.id.uuid
        shown.errorCode = result.error?.code ?? .none
        shown.errorMessage = result.error?.message
        return shown
    }

    private static func refused(
        _ state: DeleteTopicsRequest.DeleteTopicState, _ error: ControllerError
    ) -> DeleteTopicsResponse.DeletableTopicResult {
        shown(TopicDeletion(name: state.name, id: TopicID(state.topicID), error: error))
    }
}
