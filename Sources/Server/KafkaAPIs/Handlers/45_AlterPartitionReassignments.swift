internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for AlterPartitionReassignments (v0 and v1), which starts or cancels reassignments (KIP-455). It runs on
/// the active controller.
///
/// - v1: the request can forbid changes to the replication factor (KIP-860).
enum AlterPartitionReassignmentsHandler {
    static func handle(
        _ request: AlterPartitionReassignmentsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AlterPartitionReassignmentsResponse) -> Void
    ) {
        let reassignments = request.topics.flatMap { topic in
            topic.partitions.map { partition in
                ReassignmentRequest(
                    TopicPartition(topic.name, partition.partitionIndex),
                    to: partition.replicas.map { $0.map { BrokerID($0) } })
            }
        }
        // Kafka responds to a request without topics with the default value.
        let mayChangeFactor = request.allowReplicationFactorChange || request.topics.isEmpty
        driver.execute(commitTimeout: Duration(timeoutMs: request.timeoutMs)) { controller, _ in
            var memory = PartitionMemoryCheck(on: nil, image: controller.image)
            return controller.reassign(
                reassignments, mayChangeFactor: mayChangeFactor,
                admitReplicas: { brokers throws(ControllerError) in
                    try memory.admitReplicas(on: brokers)
                })
        } completion: { outcome in
            var response = AlterPartitionReassignmentsResponse(
                allowReplicationFactorChange: mayChangeFactor, errorMessage: nil)
            switch outcome {
            case .success(let results): response.responses = topicResponses(results, in: request)
            case .failure(let error):
                response.errorCode = error.code
                response.errorMessage = error.message
            }
            completion(response)
        }
    }

    /// Groups the results by topic, in the order of the request.
    private static func topicResponses(
        _ results: [ReassignmentResult], in request: AlterPartitionReassignmentsRequest
    ) -> [AlterPartitionReassignmentsResponse.ReassignableTopicResponse] {
        var next = results.makeIterator()
        return request.topics.map { topic in
            var entry = AlterPartitionReassignmentsResponse.ReassignableTopicResponse(
                name: topic.name)
            for _ in topic.partitions {
                guard let result = next.next() else { break }
                entry.partitions.append(
                    .init(
                        partitionIndex: result.partition.partition,
                        errorCode: result.error?.code ?? .none, errorMessage: result.error?.message)
                )
            }
            return entry
        }
    }
}
