internal import Bytes
internal import Controller
internal import KRaftServer
internal import Model
internal import Wire
internal import WireMessages

/// The handler for AssignReplicasToDirs (v0), with which a broker reports the log directories of its replicas to the
/// active controller (KIP-858).
enum AssignReplicasToDirsHandler {
    static func handle(
        _ request: AssignReplicasToDirsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AssignReplicasToDirsResponse) -> Void
    ) {
        var assignments: [DirectoryAssignment] = []
        for directory in request.directories {
            for topic in directory.topics {
                for partition in topic.partitions {
                    let key = PartitionKey(TopicID(topic.topicID), partition.partitionIndex)
                    assignments.append(
                        DirectoryAssignment(directory: DirectoryID(directory.id), key: key))
                }
            }
        }
        driver.execute { controller, _ throws(ControllerError) in
            try controller.assignReplicas(
                assignments, by: BrokerID(request.brokerID), epoch: BrokerEpoch(request.brokerEpoch)
            )
        } completion: { outcome in
            switch outcome {
            case .success(let codes): completion(response(to: request, codes))
            case .failure(let error):
                completion(AssignReplicasToDirsResponse(errorCode: error.code))
            }
        }
    }

    /// Builds a response with the same structure as the request. `codes` is in request order.
    private static func response(
        to request: AssignReplicasToDirsRequest, _ codes: [ErrorCode]
    ) -> AssignReplicasToDirsResponse {
        var codes = codes.makeIterator()
        let directories = request.directories.map { directory in
            let topics = directory.topics.map { topic in
                AssignReplicasToDirsResponse.TopicData(
                    topicID: topic.topicID,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex,
                            errorCode: codes.next() ?? .unknownServerError)
                    })
            }
            return AssignReplicasToDirsResponse.DirectoryData(id: directory.id, topics: topics)
        }
        return AssignReplicasToDirsResponse(directories: directories)
    }
}
