internal import Bytes
internal import Controller
internal import InternalRecords
internal import KRaftServer
internal import Model
internal import Wire
internal import WireMessages

/// The handler for AssignReplicasToDirs (v0), with which a broker reports the log directories of its replicas to the
/// active controller (KIP-858). A Martlet broker also uses it to send a `DeletedTopicReport` or a
/// `ClusterMirrorChange` in a tagged field.
enum AssignReplicasToDirsHandler {
    static func handle(
        _ request: AssignReplicasToDirsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (AssignReplicasToDirsResponse) -> Void
    ) {
        guard !request.unknownTaggedFields.contains(where: { $0.tag == DeletedTopicReport.tag })
        else { return handleDeletedTopicReport(request, driver, completion: completion) }
        guard !request.unknownTaggedFields.contains(where: { $0.tag == ClusterMirrorChange.tag })
        else { return ClusterMirrorHandler.handle(request, driver, completion: completion) }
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

    private static func handleDeletedTopicReport(
        _ request: AssignReplicasToDirsRequest, _ driver: ControllerDriver,
        completion: @escaping (AssignReplicasToDirsResponse) -> Void
    ) {
        driver.execute { (controller, _) throws(ControllerError) -> ControllerResult<Void> in
            let report: DeletedTopicReport?
            do throws(DecodeError) {
                report = try DeletedTopicReport(in: request.unknownTaggedFields)
            } catch {
                throw ControllerError(.invalidRequest, "The report is malformed: \(error).")
            }
            return try controller.reportDeletedTopics(
                report ?? DeletedTopicReport(), by: BrokerID(request.brokerID),
                epoch: BrokerEpoch(request.brokerEpoch))
        } completion: { outcome in
            completion(AssignReplicasToDirsResponse(errorCode: outcome.rejection?.code ?? .none))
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
