internal import Controller
internal import KRaftServer
internal import Metadata
internal import Model
internal import WireMessages

/// The handler for ListPartitionReassignments (v0), which lists the reassignments in progress (KIP-455). It runs on the
/// active controller.
enum ListPartitionReassignmentsHandler {
    static func handle(
        _ request: ListPartitionReassignmentsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (ListPartitionReassignmentsResponse) -> Void
    ) {
        let requested = request.topics?.flatMap { topic in
            topic.partitionIndexes.map { TopicPartition(topic.name, $0) }
        }
        driver.execute(commitTimeout: Duration(timeoutMs: request.timeoutMs)) { controller, _ in
            ControllerResult(
                [], controller.image.reassignments(of: requested).map(ReassignmentEntry.init))
        } completion: { outcome in
            var response = ListPartitionReassignmentsResponse(errorMessage: nil)
            switch outcome {
            case .success(let reassignments): response.topics = topics(reassignments)
            case .failure(let error):
                response.errorCode = error.code
                response.errorMessage = error.message
            }
            completion(response)
        }
    }

    private struct ReassignmentEntry: Sendable {
        let partition: TopicPartition
        let state: PartitionImage
    }

    private static func topics(
        _ reassignments: [ReassignmentEntry]
    ) -> [ListPartitionReassignmentsResponse.OngoingTopicReassignment] {
        var topics: [ListPartitionReassignmentsResponse.OngoingTopicReassignment] = []
        var positions: [Identifier: Int] = [:]
        for reassignment in reassignments {
            let entry = ListPartitionReassignmentsResponse.OngoingPartitionReassignment(
                partitionIndex: reassignment.partition.partition,
                replicas: reassignment.state.replicas.map(\.rawValue),
                addingReplicas: reassignment.state.addingReplicas.map(\.rawValue),
                removingReplicas: reassignment.state.removingReplicas.map(\.rawValue))
            if let position = positions[reassignment.partition.topic] {
                topics[position].partitions.append(entry)
            } else {
                positions[reassignment.partition.topic] = topics.count
                topics.append(.init(name: reassignment.partition.topic, partitions: [entry]))
            }
        }
        return topics
    }
}
