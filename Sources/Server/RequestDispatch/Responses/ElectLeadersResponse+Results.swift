package import Controller
package import Model
package import WireMessages

extension ElectLeadersResponse {
    /// The response to a client without ALTER on the cluster. Version 0 has error codes only for partitions.
    static func unauthorized(_ request: ElectLeadersRequest, version: Int16) -> ElectLeadersResponse
    {
        let partitions = request.topicPartitions?.flatMap { topic in
            topic.partitions.map { TopicPartition(topic.topic, $0) }
        }
        return make(
            .failure(ControllerError(.clusterAuthorizationFailed)), requested: partitions, version)
    }

    /// Returns the response for the outcome of an election.
    package static func make(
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
            let entry = ElectLeadersResponse.PartitionResult(
                partitionID: result.partition.partition, errorCode: result.error?.code ?? .none,
                errorMessage: result.error?.message)
            if let known = positions[result.partition.topic] {
                response.replicaElectionResults[known].partitionResult.append(entry)
            } else {
                positions[result.partition.topic] = response.replicaElectionResults.count
                response.replicaElectionResults.append(
                    .init(topic: result.partition.topic, partitionResult: [entry]))
            }
        }
        return response
    }
}
