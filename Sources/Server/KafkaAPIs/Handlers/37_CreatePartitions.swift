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
        let (context, node) = (scope.context, scope.shard.context.node)
        return { request, version, driver, completion in
            let quota = ControllerMutationQuota(of: context, node, driver, strictFrom: 3)
            handle(request, version: version, driver, quota, node: node, completion: completion)
        }
    }

    static func handle(
        _ request: CreatePartitionsRequest, version: Int16, _ driver: ControllerDriver,
        _ quota: ControllerMutationQuota? = nil, node: Node? = nil,
        completion: @escaping (CreatePartitionsResponse) -> Void
    ) {
        let topics = request.topics.map { topic in
            PartitionIncrease(
                topic: topic.name, count: topic.count,
                assignments: topic.assignments?.map { $0.brokerIDs.map { BrokerID($0) } })
        }
        driver.execute(
            commitTimeout: Duration(timeoutMs: request.timeoutMs),
            onTimeout: { results, error in results.map { $0.replacingSuccess(with: error) } }
        ) { (controller, _) -> ControllerResult<[TopicResult<Void>]> in
            var memory = PartitionMemoryCheck(on: node, image: controller.image)
            let added = controller.createPartitions(
                topics, validateOnly: request.validateOnly,
                isWithinQuota: { memory.allows($0, quota: quota) })
            return memory.reportingRejections(in: added)
        } completion: { outcome in
            var response = CreatePartitionsResponse(throttleTimeMs: quota.throttleTimeMs)
            switch outcome {
            case .success(let results):
                response.results = results.map { result($0.name, $0.outcome.rejection) }
                    .lastOfEach(\.name)
            case .failure(let error):
                response.results = topics.map { result($0.topic, error) }
            }
            completion(response)
        }
    }

    private static func result(
        _ name: Identifier, _ error: ControllerError?
    ) -> CreatePartitionsResponse.CreatePartitionsTopicResult {
        CreatePartitionsResponse.CreatePartitionsTopicResult(
            name: name, errorCode: error?.code ?? .none, errorMessage: error?.message)
    }
}
