internal import Bytes
internal import Controller
internal import Metadata
internal import Model
internal import Records
internal import Replicas
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the topic and record APIs.
extension AuthorizationGate {
    /// The authorization gates of the APIs that read and write records.
    static let records: [ApiKey: AuthorizationGate] = [
        .produce: .checking(ProduceRequest.self) { request, scope, access in
            let id = request.transactionalID.flatMap { request.hasTransactionalBatch ? $0 : nil }
            guard id.map({ access.authorize(.write, .transactionalID, $0) }) ?? true else {
                let denied = request.topicData.filter { !$0.partitionData.isEmpty }
                request.topicData = []
                return .partiallyDenied {
                    $0.responses += denied.map {
                        .init($0, deniedWith: .transactionalIdAuthorizationFailed)
                    }
                }
            }
            let denied = request.topicData.extractDenied {
                access.authorize(.write, topic: $0.name, $0.topicID, scope)
            }.filter { !$0.partitionData.isEmpty }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied {
                $0.responses += denied.map { .init($0, deniedWith: .topicAuthorizationFailed) }
            }
        },
        // On a broker the handler authorizes each partition, because incremental fetches omit the partitions of their
        // session. On a controller only nodes may fetch.
        .fetch: AuthorizationGate { scope, access in
            guard scope.context.listener.kind == .controller, !access.authorize(.clusterAction)
            else {
                return scope
            }
            var response = FetchResponse()
            response.errorCode = .clusterAuthorizationFailed
            scope.context.respond(response)
            return nil
        },
        .deleteRecords: .perEntry(
            DeleteRecordsRequest.self, \.topics, \.topics,
            allowIf: { $2.authorize(.delete, .topic, $0.name) },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex, lowWatermark: -1,
                            errorCode: .topicAuthorizationFailed)
                    })
            }),
    ]

    /// The gates of the APIs that look up the offsets and producers of a partition.
    static let partitionQueries: [ApiKey: AuthorizationGate] = [
        .listOffsets: .perEntry(
            ListOffsetsRequest.self, \.topics, \.topics,
            allowIf: { topic, _, access in
                // A broker that computes consumer lag needs no ACLs on topics.
                let isForLag = topic.partitions.contains { $0.firstRecordOffsets != nil }
                return isForLag && access.isAllowed(.clusterAction)
                    || access.authorize(.describe, .topic, topic.name)
            },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitions.map {
                        .init(
                            partitionIndex: $0.partitionIndex, errorCode: .topicAuthorizationFailed)
                    })
            }),
        .offsetForLeaderEpoch: .perEntry(
            OffsetForLeaderEpochRequest.self, \.topics, \.topics,
            allowIf: { topic, _, access in
                access.isAllowed(.clusterAction) || access.authorize(.describe, .topic, topic.topic)
            },
            else: { topic in
                .init(
                    topic: topic.topic,
                    partitions: topic.partitions.map {
                        .init(errorCode: .topicAuthorizationFailed, partition: $0.partition)
                    })
            }),
        .describeProducers: .perEntry(
            DescribeProducersRequest.self, \.topics, \.topics,
            // The handler rejects an invalid name, which Kafka checks first.
            allowIf: {
                TopicNameValidator.validationError(in: $0.name) != nil
                    || $2.authorize(.read, .topic, $0.name)
            },
            else: { topic in
                .init(
                    name: topic.name,
                    partitions: topic.partitionIndexes.map {
                        .init(partitionIndex: $0, errorCode: .topicAuthorizationFailed)
                    })
            }),
    ]

    /// The authorization gates of the APIs that describe, create and alter topics.
    static let topics: [ApiKey: AuthorizationGate] = [
        // These two handlers authorize each topic against the metadata image from which they respond.
        .metadata: .passThrough,
        .describeTopicPartitions: .passThrough,
        .createTopics: .checking(CreateTopicsRequest.self) { request, _, access in
            guard !access.isAllowed(.create) else { return .allowed }
            let denied = request.topics.extractDenied {
                access.authorize(.create, .topic, $0.name)
            }
            return .partiallyDenied { response in
                response.topics += denials(of: denied.map(\.name)).map {
                    .init(name: $0.name, errorCode: $0.error.code, errorMessage: $0.error.message)
                }
            }
        },
        // The controller authorizes each topic, because only it can reliably resolve topic IDs.
        .deleteTopics: .passThrough,
        .createPartitions: .checking(CreatePartitionsRequest.self) { request, _, access in
            let denied = request.topics.extractDenied { access.authorize(.alter, .topic, $0.name) }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.results += denials(of: denied.map(\.name)).map {
                    .init(name: $0.name, errorCode: $0.error.code, errorMessage: $0.error.message)
                }
            }
        },
    ]

    /// Returns one error for each denied topic. Kafka rejects a repeated name before it authorizes the topic.
    private static func denials(of names: [Identifier]) -> [(
        name: Identifier, error: ControllerError
    )] {
        let counts = Dictionary(names.map { ($0, 1) }, uniquingKeysWith: +)
        return names.lastOfEach { $0 }.map { name in
            counts[name] == 1
                ? (name, ControllerError(.topicAuthorizationFailed, "Authorization failed."))
                : (name, ControllerError(.invalidRequest, "Duplicate topic name."))
        }
    }
}

extension RequestAuthorizer {
    /// Whether the client may perform `operation` on a topic that is given by name or by ID. An unknown ID passes, so
    /// that the handler reports it. The handler must therefore use the same metadata image, on this event loop and in
    /// this iteration.
    func authorize(
        _ operation: AclOperation, topic name: Identifier, _ id: UUID, _ scope: RequestScope
    ) -> Bool {
        // In request versions that have topic IDs, an empty name means that the request identifies the topic by its ID.
        // In older versions, an empty name has no special meaning, so it gets the normal ACL check.
        guard name.isEmpty, scope.identifiesTopicsByID else {
            return authorize(operation, .topic, name)
        }
        guard let known = scope.shard.context.image.topic(TopicID(id)) else { return true }
        return authorize(operation, .topic, known.name)
    }
}

extension RequestScope {
    /// True if this version of a Produce, OffsetCommit or TxnOffsetCommit request identifies topics by ID (KIP-516).
    fileprivate var identifiesTopicsByID: Bool {
        let firstVersions: [ApiKey: Int16] = [.produce: 13, .offsetCommit: 10, .txnOffsetCommit: 6]
        return firstVersions[context.header.apiKey].map { context.version >= $0 } ?? false
    }
}

extension ProduceRequest {
    fileprivate var hasTransactionalBatch: Bool {
        topicData.lazy.flatMap(\.partitionData).contains {
            RecordBatchHeader.idempotentHeader($0.records ?? .empty)?.isTransactional == true
        }
    }
}

extension ProduceResponse.TopicProduceResponse {
    fileprivate init(_ topic: ProduceRequest.TopicProduceData, deniedWith error: ErrorCode) {
        self.init()
        name = topic.name
        topicID = topic.topicID
        partitionResponses = topic.partitionData.map {
            .init(index: $0.index, errorCode: error, baseOffset: -1)
        }
    }
}
