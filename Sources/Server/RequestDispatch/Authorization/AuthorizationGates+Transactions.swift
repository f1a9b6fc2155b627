internal import Metadata
internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the transaction APIs.
extension AuthorizationGate {
    static let transactions: [ApiKey: AuthorizationGate] = [
        .initProducerId: .checking(InitProducerIdRequest.self) { request, _, access in
            let denialError: ErrorCode
            if let id = request.transactionalID {
                guard !access.authorize(.write, .transactionalID, id) else { return .allowed }
                denialError = .transactionalIdAuthorizationFailed
            } else {
                guard !access.mayProduceIdempotently else { return .allowed }
                denialError = .clusterAuthorizationFailed
            }
            return .denied(.init(errorCode: denialError, producerEpoch: -1))
        },
        .addPartitionsToTxn: .checking(AddPartitionsToTxnRequest.self, authorizeAddPartitionsToTxn),
        .addOffsetsToTxn: .checking(AddOffsetsToTxnRequest.self) { request, _, access in
            guard access.authorize(.write, .transactionalID, request.transactionalID) else {
                return .denied(.init(errorCode: .transactionalIdAuthorizationFailed))
            }
            guard access.authorize(.read, .group, request.groupID) else {
                return .denied(.init(errorCode: .groupAuthorizationFailed))
            }
            return .allowed
        },
        .endTxn: .checking(EndTxnRequest.self) { request, _, access in
            access.authorize(.write, .transactionalID, request.transactionalID)
                ? .allowed : .denied(.init(errorCode: .transactionalIdAuthorizationFailed))
        },
        .writeTxnMarkers: .checking(WriteTxnMarkersRequest.self) { request, _, access in
            guard !access.isAllowed(.alter), !access.authorize(.clusterAction) else {
                return .allowed
            }
            var response = WriteTxnMarkersResponse()
            response.markers = request.markers.map { marker in
                .init(
                    producerID: marker.producerID,
                    topics: marker.topics.map { topic in
                        .init(
                            name: topic.name,
                            partitions: topic.partitionIndexes.map {
                                .init(partitionIndex: $0, errorCode: .clusterAuthorizationFailed)
                            })
                    })
            }
            return .denied(response)
        },
        .txnOffsetCommit: .checking(TxnOffsetCommitRequest.self) { request, scope, access in
            var requestError: ErrorCode?
            if !access.authorize(.write, .transactionalID, request.transactionalID) {
                requestError = .transactionalIdAuthorizationFailed
            } else if !access.authorize(.read, .group, request.groupID) {
                requestError = .groupAuthorizationFailed
            }
            if let requestError {
                return .denied(.init(topics: request.topics.map { .init($0, requestError) }))
            }
            let denied = request.topics.extractDenied {
                access.authorize(.read, topic: $0.name, $0.topicID, scope)
            }
            guard !denied.isEmpty else { return .allowed }
            return .partiallyDenied { response in
                response.topics =
                    (denied.map { .init($0, .topicAuthorizationFailed) } + response.topics)
                    .mergedByTopic
            }
        },
        .describeTransactions: .perEntry(
            DescribeTransactionsRequest.self, \.transactionalIDs, \.transactionStates,
            allowIf: { $2.authorize(.describe, .transactionalID, $0) },
            else: { .init(errorCode: .transactionalIdAuthorizationFailed, transactionalID: $0) }),
        // The handler omits the transactional IDs that the client may not describe.
        .listTransactions: .passThrough,
    ]

    /// Authorizes AddPartitionsToTxn. If any topic is unauthorized, no partition is added.
    @Sendable private static func authorizeAddPartitionsToTxn(
        _ request: inout AddPartitionsToTxnRequest, _ scope: RequestScope,
        _ access: RequestAuthorizer
    ) -> AuthorizationResult<AddPartitionsToTxnResponse> {
        // Only brokers send v4 and later, on behalf of producers that they have already authorized.
        guard scope.context.version < 4 else {
            return access.authorize(.clusterAction)
                ? .allowed : .denied(.init(errorCode: .clusterAuthorizationFailed))
        }
        typealias Topic = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult
        let topics = request.v3AndBelowTopics
        func results(_ error: (TopicPartition) -> ErrorCode) -> [Topic] {
            topics.map { topic in
                Topic(
                    name: topic.name,
                    resultsByPartition: topic.partitions.map {
                        let code = error(TopicPartition(topic.name, $0))
                        return .init(partitionIndex: $0, partitionErrorCode: code.rawValue)
                    })
            }
        }
        guard access.authorize(.write, .transactionalID, request.v3AndBelowTransactionalID) else {
            return .denied(
                .init(
                    resultsByTopicV3AndBelow: results { _ in .transactionalIdAuthorizationFailed }))
        }
        let names = topics.filter { !$0.partitions.isEmpty }.map(\.name)
        let denied = Set(
            names.filter { InternalTopics.contains($0) || !access.authorize(.write, .topic, $0) })
        guard !denied.isEmpty else { return .allowed }
        let errors = results { partition in
            if denied.contains(partition.topic) { return .topicAuthorizationFailed }
            let topic = scope.shard.context.image.topic(named: partition.topic)
            return topic?.partition(partition.partition) == nil
                ? .unknownTopicOrPartition : .operationNotAttempted
        }
        return .denied(
            .init(
                resultsByTopicV3AndBelow: errors.partitionMap(
                    \.name, \.resultsByPartition, \.partitionIndex)))
    }
}

extension TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic {
    fileprivate init(
        _ topic: TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic, _ error: ErrorCode
    ) {
        self.init(
            name: topic.name, topicID: topic.topicID,
            partitions: topic.partitions.map {
                .init(partitionIndex: $0.partitionIndex, errorCode: error)
            })
    }
}
