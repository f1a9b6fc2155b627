internal import Controller
internal import KRaftServer
internal import Model
internal import RequestDispatch
internal import ServerCore
internal import WireMessages

/// The handler for CreatePartitions (v0 to v3), which adds partitions to topics (KIP-195). It runs on the active
/// controller.
///
/// - v3: returns THROTTLING_QUOTA_EXCEEDED if the client exceeds its mutation quota (KIP-599).
enum CreatePartitionsHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<CreatePartitionsRequest> {
        let (exchange, node) = (scope.exchange, scope.shard.context.node)
        return { request, version, driver, answer in
            let quota = MutationQuota(of: exchange, node, driver, refusesFrom: 3)
            handle(request, version: version, driver, quota, answer: answer)
        }
    }

    static func handle(
        _ request: CreatePartitionsRequest, version: Int16, _ driver: ControllerDriver,
        _ quota: MutationQuota? = nil, answer: @escaping (CreatePartitionsResponse) -> Void
    ) {
        let topics = request.topics.map { topic in
            PartitionGrowth(
                topic: topic.name, count: topic.count,
                assignments: topic.assignments?.map { $0.brokerIDs.map { BrokerID($0) } })
        }
        driver.decide(
            patience: Duration(patienceMs: request.timeoutMs),
            late: { results, error in results.map { $0.overtaken(by: error) } }
        ) { controller, _ in
            controller.createPartitions(
                topics, validateOnly: request.validateOnly, isWithinQuota: quota.allows)
        } completion: { outcome in
            var response = CreatePartitionsResponse()
            response.throttleTimeMs = quota.throttleTimeMs
            switch outcome {
            case .success(let results):
                response.results = results.map { result($0.name, $0.outcome.refusal) }
            case .failure(let error):
                response.results = topics.map { result($0.topic, error) }
            }
            answer(response)
        }
    }

    private static func result(
        _ name: Identifier, _ error: ControllerError?
    ) -> CreatePartitionsResponse.CreatePartitionsTopicResult {
        var shown = CreatePartitionsResponse.CreatePartitionsTopicResult()
        shown.name = name
        shown.errorCode = error?.code ?? .none
        shown.errorMessage = error?.message
        return shown
    }
}
