internal import Configuration
internal import Controller
internal import KRaftServer
internal import Model
internal import RequestDispatch
internal import ServerCore
internal import WireMessages

/// The handler for CreateTopics (v2 to v7, KIP-4). It runs on the active controller. Create topic policies are not
/// supported.
///
/// - v5: returns the partition count, replication factor and configs of each topic (KIP-525).
/// - v6: returns THROTTLING_QUOTA_EXCEEDED if the client exceeds its mutation quota (KIP-599).
/// - v7: returns topic IDs (KIP-516).
enum CreateTopicsHandler {
    @Sendable static func handler(
        for scope: RequestScope
    ) -> ControllerAPIs.Handler<CreateTopicsRequest> {
        let (access, exchange, node) = (scope.access, scope.exchange, scope.shard.context.node)
        return { request, version, driver, answer in
            let quota = MutationQuota(of: exchange, node, driver, refusesFrom: 6)
            handle(request, version: version, driver, quota, access: access, answer: answer)
        }
    }

    static func handle(
        _ request: CreateTopicsRequest, version: Int16, _ driver: ControllerDriver,
        _ quota: MutationQuota? = nil, access: Access? = nil,
        answer: @escaping (CreateTopicsResponse) -> Void
    ) {
        let topics = request.topics.map { topic in
            NewTopic(
                name: topic.name, partitions: topic.numPartitions,
                replicationFactor: topic.replicationFactor,
                assignments: topic.assignments.map {
                    (partition: $0.partitionIndex, replicas: $0.brokerIDs.map { BrokerID($0) })
                },
                configs: topic.configs.map { (name: $0.name, value: $0.value) })
        }
        driver.decide(
            patience: Duration(patienceMs: request.timeoutMs),
            late: { results, error in results.map { $0.overtaken(by: error) } }
        ) { controller, _ in
            controller.createTopics(
                topics, validateOnly: request.validateOnly, isWithinQuota: quota.allows,
                isVisible: { access.canSee(.topic, $0) })
        } completion: { outcome in
            var response = CreateTopicsResponse()
            response.throttleTimeMs = quota.throttleTimeMs
            switch outcome {
            case .success(let results): response.topics = results.map { result($0, access) }
            case .failure(let error):
                response.topics = topics.map {
                    result(TopicResult(name: $0.name, outcome: .failure(error)), access)
                }
            }
            answer(response)
        }
    }

    private static func result(
        _ result: TopicResult<CreatedTopic>, _ access: Access?
    ) -> CreateTopicsResponse.CreatableTopicResult {
        var shown = CreateTopicsResponse.CreatableTopicResult()
        shown.name = result.name
        shown.errorMessage = nil
        switch result.outcome {
        case .success(let topic):
            shown.topicID = topic.id.uuid
            // The shape and configuration of the new topic need DESCRIBE_CONFIGS (KIP-525).
            guard access?.isAllowed(.describeConfigs, .topic, result.name) != false else {
                shown.topicConfigErrorCode = ErrorCode.topicAuthorizationFailed.rawValue
                shown.numPartitions = -1
                shown.replicationFactor = -1
                shown.configs = []
                return shown
            }
            shown.numPartitions = topic.partitions
            shown.replicationFactor = topic.replicationFactor
            shown.configs = topic.configs.map { config in
                var line = CreateTopicsResponse.CreatableTopicConfigs()
                line.name = config.setting.name
                line.value = config.shownValue
                line.readOnly = config.isReadOnly
                line.configSource = config.source.rawValue
                line.isSensitive = config.setting.isSensitive
                return line
            }
        case .failure(let error):
            shown.errorCode = error.code
            shown.errorMessage = error.message
        }
        return shown
    }
}
