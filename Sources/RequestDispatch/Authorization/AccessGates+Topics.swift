internal import Metadata
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the topic and record APIs.
extension AccessGate {
    /// The gates of the APIs that read and write records.
    static let records: [ApiKey: AccessGate] = [
        .produce: .checking(ProduceRequest.self) { request, scope, access in
            let id = request.transactionalID
            guard id.map({ access.may(.write, .transactionalID, $0) }) ?? true else {
                let refused = request.topicData
                request.topicData = []
                return .amended {
                    $0.responses += refused.map {
                        .init($0, refusedFor: .transactionalIdAuthorizationFailed)
                    }
                }
            }
            let refused = request.topicData.takeOut {
                access.may(.write, topic: $0.name, $0.topicID, scope)
            }
            guard !refused.isEmpty else { return .passed }
            return .amended {
                $0.responses += refused.map { .init($0, refusedFor: .topicAuthorizationFailed) }
            }
        },
        // On a broker the handler authorizes each partition, because incremental fetches omit the partitions of their
        // session. On a controller only nodes may fetch.
        .fetch: AccessGate { scope, access in
            guard scope.exchange.listener.kind == .controller, !access.may(.clusterAction) else {
                return scope
            }
            var response = FetchResponse()
            response.errorCode = .clusterAuthorizationFailed
            scope.exchange.respond(response)
            return nil
        },
        .listOffsets: .each(
            ListOffsetsRequest.self, \.topics, \.topics,
            needs: { $2.may(.describe, .topic, $0.name) },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex, errorCode: .topicAuthorizationFailed)
                    })
            }),
        .deleteRecords: .each(
            DeleteRecordsRequest.self, \.topics, \.topics,
            needs: { $2.may(.delete, .topic, $0.name) },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex, lowWatermark: -1,
                            errorCode: .topicAuthorizationFailed)
                    })
            }),
        .offsetForLeaderEpoch: .each(
            OffsetForLeaderEpochRequest.self, \.topics, \.topics,
            needs: { topic, _, access in
                access.isAllowed(.clusterAction) || access.may(.describe, .topic, topic.topic)
            },
            else: { topic in
                .init(
                    topic: topic.topic,
                    partitions: topic.partitions.map {
                        .init(errorCode: .topicAuthorizationFailed, partition: $0.partition)
                    })
            }),
        .describeProducers: .each(
            DescribeProducersRequest.self, \.topics, \.topics,
            needs: { $2.may(.read, .topic, $0.name) },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitionIndexes.map {
                        .init(partitionIndex: $0, errorCode: .topicAuthorizationFailed)
                    })
            }),
    ]

    /// The gates of the APIs that describe, create and alter topics.
    static let topics: [ApiKey: AccessGate] = [
        // These two handlers authorize each topic against the metadata image from which they respond.
        .metadata: .open,
        .describeTopicPartitions: .open,
        .createTopics: .checking(CreateTopicsRequest.self) { request, _, access in
            guard !access.isAllowed(.create) else { return .passed }
            let refused = request.topics.takeOut { access.may(.create, .topic, $0.name) }
            return .amended { response in
                response.topics += refused.map {
                    .init(
                        name: $0.name, errorCode: .topicAuthorizationFailed,
                        errorMessage: "Authorization failed.")
                }
            }
        },
        // The controller authorizes each topic, because only it can reliably resolve topic IDs.
        .deleteTopics: .open,
        .createPartitions: .each(
            CreatePartitionsRequest.self, \.topics, \.results,
            needs: { $2.may(.alter, .topic, $0.name) },
            else: { .init(name: $0.name, errorCode: .topicAuthorizationFailed) }),
    ]
}

extension Access {
    /// Whether the client may perform `operation` on a topic that is given by name or by ID. An unknown ID passes, so
    /// that the handler reports it. The handler must therefore use the same metadata image, on this event loop and in
    /// this turn.
    func may(
        _ operation: AccessOperation, topic name: Identifier, _ id: UUID, _ scope: RequestScope
    ) -> Bool {
        guard name.isEmpty else { return may(operation, .topic, name) }
        guard let known = scope.shard.context.image.topic(TopicID(id)) else { return true }
        return may(operation, .topic, known.name)
    }
}

extension ProduceResponse.TopicProduceResponse {
    fileprivate init(_ topic: ProduceRequest.TopicProduceData, refusedFor error: ErrorCode) {
        self.init()
        name = topic.name
        topicID = topic.topicID
        partitionResponses = topic.partitionData.map {
            .init(index: $0.index, errorCode: error, baseOffset: -1)
        }
    }
}
