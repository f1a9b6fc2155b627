public import Bytes
public import ClientCore
public import Model
public import Wire
public import WireMessages

/// An operation on some partitions that their leaders perform, such as ListOffsets. `LoopAdmin.sendToLeaders` sends one
/// request to each leader.
public struct LeaderRequest<Request: RequestMessage, Value: Sendable>: Sendable {
    public typealias Results = [TopicPartition: Result<Value, ClientError>]
    /// The partitions of one leader, by topic.
    typealias LedTopics = [(name: Identifier, partitions: [PartitionDescription])]

    var partitions: [TopicPartition]
    var versions = Request.validVersions
    let makeRequest: @Sendable (LedTopics, _ timeoutMs: Int32) -> Request
    let readResponse: @Sendable (Request.Response) -> [(TopicPartition, Result<Value, ClientError>)]
}

extension LeaderRequest where Request == ListOffsetsRequest, Value == ListedOffset {
    /// Looks up an offset in each partition.
    public static func listOffsets(
        _ specs: [TopicPartition: OffsetSpec], isolation: IsolationLevel = .readUncommitted
    ) -> Self {
        let firstVersion = specs.values.map(\.firstVersion).max() ?? 1
        return Self(
            partitions: Array(specs.keys),
            versions: firstVersion...Request.validVersions.upperBound,
            makeRequest: { topics, timeoutMs in
                Request(
                    replicaID: -1, isolationLevel: isolation.rawValue,
                    topics: topics.map { name, partitions in
                        .init(
                            name: name,
                            partitions: partitions.map {
                                .init(
                                    partitionIndex: $0.partition,
                                    currentLeaderEpoch: $0.leaderEpoch.rawValue,
                                    timestamp: specs[TopicPartition(name, $0.partition)]?.wireValue
                                        ?? -1)
                            })
                    }, timeoutMs: timeoutMs)
            },
            readResponse: { response in
                response.topics.flatMap { topic in
                    topic.partitions.map { found in
                        let listed = ListedOffset(
                            offset: Offset(found.offset), timestamp: Timestamp(found.timestamp),
                            leaderEpoch: LeaderEpoch(found.leaderEpoch))
                        let partition = TopicPartition(topic.name, found.partitionIndex)
                        return (partition, found.errorCode.result(listed))
                    }
                }
            })
    }

    /// Looks up the high watermark of each partition, which includes the records of open transactions.
    public static func endOffsets(of partitions: [TopicPartition]) -> Self {
        listOffsets(Dictionary(partitions.map { ($0, .latest) }) { $1 })
    }
}

extension LeaderRequest where Request == OffsetForLeaderEpochRequest, Value == Offset {
    /// Looks up the offset after the last record of `epoch` in the leader's log (KIP-101). The result is -1 if the
    /// leader's log does not have that epoch.
    public static func endOffset(of epoch: LeaderEpoch, in partition: TopicPartition) -> Self {
        Self(
            partitions: [partition], versions: 3...4,
            makeRequest: { _, _ in
                var lookup = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
                (lookup.partition, lookup.leaderEpoch) = (partition.partition, epoch.rawValue)
                var request = OffsetForLeaderEpochRequest()
                request.replicaID = -1
                request.topics = [.init(topic: partition.topic, partitions: [lookup])]
                return request
            },
            readResponse: { response in
                guard let found = response.topics.first?.partitions.first else { return [] }
                let end = Offset(found.leaderEpoch == epoch.rawValue ? found.endOffset : -1)
                return [(partition, found.errorCode.result(end))]
            })
    }
}

extension LeaderRequest where Request == DeleteRecordsRequest, Value == Offset {
    /// Advances each partition's log start offset to the given offset, or to the high watermark if that is -1
    /// (KIP-107). The result is the partition's low watermark, which is the lowest log start offset of its replicas.
    public static func deleteRecords(before offsets: [TopicPartition: Offset]) -> Self {
        Self(
            partitions: Array(offsets.keys),
            makeRequest: { topics, timeoutMs in
                Request(
                    topics: topics.map { name, partitions in
                        .init(
                            name: name,
                            partitions: partitions.map {
                                let offset = offsets[TopicPartition(name, $0.partition)] ?? .zero
                                return .init(partitionIndex: $0.partition, offset: offset.rawValue)
                            })
                    }, timeoutMs: timeoutMs)
            },
            readResponse: { response in
                response.topics.flatMap { topic in
                    topic.partitions.map {
                        let partition = TopicPartition(topic.name, $0.partitionIndex)
                        return (partition, $0.errorCode.result(Offset($0.lowWatermark)))
                    }
                }
            })
    }
}

extension LeaderRequest where Request == ProduceRequest, Value == Offset {
    /// Appends an encoded record batch with `acks=all`. The caller chooses the producer ID, the epoch and the sequence
    /// numbers. The result is the batch's base offset. After an error, the batch may or may not be in the log.
    public static func produce(_ batch: SharedBytes, to partition: TopicPartition) -> Self {
        let data = Request.PartitionProduceData(index: partition.partition, records: batch)
        return Self(
            // Version 12 is the last version that identifies topics by name.
            partitions: [partition], versions: 3...12,
            makeRequest: { _, timeoutMs in
                Request(
                    acks: -1, timeoutMs: timeoutMs,
                    topicData: [.init(name: partition.topic, partitionData: [data])])
            },
            readResponse: { response in
                response.responses.flatMap(\.partitionResponses).map {
                    (
                        partition,
                        $0.errorCode.result(Offset($0.baseOffset), message: $0.errorMessage)
                    )
                }
            })
    }
}

extension LoopAdmin {
    /// Looks up the leaders of the operation's partitions and sends a request to each leader. Every partition gets a
    /// result. The operation as a whole fails only if the metadata is not available.
    public func sendToLeaders<Request, Value>(
        _ operation: LeaderRequest<Request, Value>, within limit: Duration? = nil,
        then: @escaping Completion<LeaderRequest<Request, Value>.Results>
    ) {
        metadata(of: Set(operation.partitions.map(\.topic)).sorted(), within: limit) {
            [self] result in
            guard let metadata = result.value else { return then(result.map { _ in [:] }) }
            var results = LeaderRequest<Request, Value>.Results()
            var byLeader: [BrokerID: LeaderRequest<Request, Value>.LedTopics] = [:]
            for partition in operation.partitions.sorted() {
                let found = metadata.ledPartition(partition)
                // The leader's response replaces this error, unless the response lacks the partition.
                results[partition] = .failure(
                    found.error ?? .rejected(.leaderNotAvailable, message: nil))
                guard let found = found.value else { continue }
                var topics = byLeader.removeValue(forKey: found.leader) ?? []
                if topics.last?.name != partition.topic { topics.append((partition.topic, [])) }
                topics[topics.count - 1].partitions.append(found)
                byLeader[found.leader] = topics
            }
            guard !byLeader.isEmpty else { return then(.success(results)) }
            var pendingCount = byLeader.count
            for (leader, topics) in byLeader.sorted(by: { $0.key < $1.key }) {
                let request = operation.makeRequest(topics, serverTimeout(limit))
                send(request, to: .node(leader), versions: operation.versions, within: limit) {
                    switch $0 {
                    case .success(let response):
                        results.merge(operation.readResponse(response.message)) { $1 }
                    case .failure(let error):
                        for (name, partitions) in topics {
                            for entry in partitions {
                                results[TopicPartition(name, entry.partition)] = .failure(error)
                            }
                        }
                    }
                    pendingCount -= 1
                    if pendingCount == 0 { then(.success(results)) }
                }
            }
        }
    }
}
