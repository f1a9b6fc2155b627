public import ClientCore
public import Model
internal import WireMessages

/// The contents of a Metadata response.
public struct ClusterMetadata: Sendable {
    /// The cluster's ID, or an empty string if the broker did not report it.
    public let clusterID: String
    /// The brokers that are not fenced.
    public let brokers: [BrokerID]
    /// The description or the error of each topic. The descriptions do not include eligible leader replicas.
    public let topics: [Identifier: Result<TopicDescription, ClientError>]

    init(_ response: MetadataResponse) {
        clusterID = response.clusterID ?? ""
        brokers = response.brokers.map { BrokerID($0.nodeID) }
        topics = response.topics.reduce(into: [:]) { topics, topic in
            guard let name = topic.name else { return }
            let partitions = topic.partitions.map { entry in
                PartitionDescription(
                    partition: entry.partitionIndex, leader: BrokerID(entry.leaderID),
                    leaderEpoch: LeaderEpoch(entry.leaderEpoch),
                    replicas: entry.replicaNodes.map { BrokerID($0) },
                    inSyncReplicas: entry.isrNodes.map { BrokerID($0) }, eligibleLeaders: nil,
                    lastKnownEligibleLeaders: nil,
                    offlineReplicas: entry.offlineReplicas.map { BrokerID($0) })
            }
            topics[name] = topic.errorCode.result(
                TopicDescription(
                    name: name, id: TopicID(topic.topicID), isInternal: topic.isInternal,
                    partitions: partitions.sorted { $0.partition < $1.partition }))
        }
    }

    /// Returns a topic's description or its error. A topic that the response lacks is unknown.
    public func topic(_ name: Identifier) -> Result<TopicDescription, ClientError> {
        topics[name] ?? .failure(.rejected(.unknownTopicOrPartition, message: nil))
    }

    /// Returns the description of a partition that has a leader, or the reason why there is none.
    func ledPartition(_ partition: TopicPartition) -> Result<PartitionDescription, ClientError> {
        topic(partition.topic).flatMap { topic in
            let index = Int(partition.partition)
            guard topic.partitions.indices.contains(index) else {
                return .failure(.rejected(.unknownTopicOrPartition, message: nil))
            }
            let found = topic.partitions[index]
            return (found.leader == .none ? ErrorCode.leaderNotAvailable : .none).result(found)
        }
    }
}

extension Dictionary where Key: Comparable {
    /// Returns the successful results, and omits the results that a later attempt may provide. Fails if a result has a
    /// permanent error.
    package func omittingTransientFailures<Success>() -> Result<[Key: Success], ClientError>
    where Value == Result<Success, ClientError> {
        let permanent = compactMapValues(\.error).filter { !$0.value.isTransient }
        guard let (key, error) = permanent.min(by: { $0.key < $1.key }) else {
            return .success(compactMapValues(\.value))
        }
        guard case .rejected(let code, nil) = error else { return .failure(error) }
        return .failure(.rejected(code, message: "\(key): \(code.name)."))
    }
}
