internal import Controller
internal import Model
internal import WireMessages

/// The handler for ElectLeaders (v0 to v2), which triggers partition leader elections. It runs on the active
/// controller.
///
/// - v0: elects preferred leaders only (KIP-183).
/// - v1: adds unclean elections and a top-level error code (KIP-460).
enum ElectLeadersHandler {
    private static let preferred: Int8 = 0
    private static let unclean: Int8 = 1

    static func handle(
        _ request: ElectLeadersRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (ElectLeadersResponse) -> Void
    ) {
        let kind = version == 0 ? preferred : request.electionType
        guard kind == preferred || kind == unclean else {
            var response = ElectLeadersResponse()
            response.errorCode = .invalidRequest
            completion(response)
            return
        }
        let partitions = request.topicPartitions?.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.topic, $0) }
        }
        driver.execute(commitTimeout: Duration(timeoutMs: request.timeoutMs)) { controller, _ in
            controller.electLeaders(of: partitions, isUnclean: kind == unclean)
        } completion: { outcome in
            completion(response(outcome, requested: partitions, version))
        }
    }

    /// The response to a client without ALTER on the cluster. Version 0 has error codes only for partitions.
    static func unauthorized(_ request: ElectLeadersRequest, version: Int16) -> ElectLeadersResponse
    {
        let partitions = request.topicPartitions?.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.topic, $0) }
        }
        return response(
            .failure(ControllerError(.clusterAuthorizationFailed)), requested: partitions, version)
    }

    private static func response(
        _ outcome: Result<[ElectionResult], ControllerError>, requested: [TopicPartition]?,
        _ version: Int16
    ) -> ElectLeadersResponse {
        var response = ElectLeadersResponse()
        let results: [ElectionResult]
        switch outcome {
        case .success(let elected): results = elected
        case .failure(let error):
            if version >= 1 { response.errorCode = error.code }
            results = (requested ?? []).map { ElectionResult(partition: $0, error: error) }
        }
        var positions: [Identifier: Int] = [:]
        for result in results {
            var entry = ElectLeadersResponse.PartitionResult()
            entry.partitionID = result.partition.partition
            entry.errorCode = result.error?.code ?? .none
            entry.errorMessage = result.error?.message
            if let known = positions[result.partition.topic] {
                response.replicaElectionResults[known].partitionResult.append(entry)
            } else {
                var topic = ElectLeadersResponse.ReplicaElectionResult()
                topic.topic = result.partition.topic
                positions[result.partition.topic] = response.replicaElectionResults.count
                topic.partitionResult = [entry]
                response.replicaElectionResults.append(topic)
            }
        }
        return response
    }
}
