package import Controller
internal import Model
package import WireMessages

extension ElectLeadersResponse {
    /// The response to a client without ALTER on the cluster. Version 0 has error codes only for partitions.
    static func unauthorized(_ request: ElectLeadersRequest, version: Int16) -> ElectLeadersResponse
    {
        make(.failure(ControllerError(.clusterAuthorizationFailed)), to: request, version)
    }

    /// Returns the response for the outcome of an election. It has an entry for each topic entry of the request.
    package static func make(
        _ outcome: Result<[ElectionResult], ControllerError>, to request: ElectLeadersRequest,
        _ version: Int16
    ) -> ElectLeadersResponse {
        func entry(_ partition: Int32, _ error: ControllerError?) -> PartitionResult {
            PartitionResult(
                partitionID: partition, errorCode: error?.code ?? .none,
                errorMessage: error?.message)
        }
        var response = ElectLeadersResponse()
        var results: [ElectionResult] = []
        var failure: ControllerError?
        switch outcome {
        case .success(let elected): results = elected
        case .failure(let error):
            if version >= 1 { response.errorCode = error.code }
            failure = error
        }
        guard let requested = request.topicPartitions else {
            response.replicaElectionResults = results.map {
                ReplicaElectionResult(
                    topic: $0.partition.topic,
                    partitionResult: [entry($0.partition.partition, $0.error)])
            }.partitionMap(\.topic, \.partitionResult, \.partitionID)
            return response
        }
        var next = results.makeIterator()
        response.replicaElectionResults = requested.map { topic in
            ReplicaElectionResult(
                topic: topic.topic,
                partitionResult: topic.partitions.map { entry($0, failure ?? next.next()?.error) })
        }
        return response
    }
}
