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
                response.topics += denied.map { .init($0, .topicAuthorizationFailed) }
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
        func deny(_ error: (Identifier) -> ErrorCode) -> AuthorizationResult<
            AddPartitionsToTxnResponse
        > {
            let topics = request.v3AndBelowTopics.map { topic in
                let code = error(topic.name).rawValue
                return Topic(
                    name: topic.name,
                    resultsByPartition: topic.partitions.map {
                        .init(partitionIndex: $0, partitionErrorCode: code)
                    })
            }
            return .denied(.init(resultsByTopicV3AndBelow: topics))
        }
        guard access.authorize(.write, .transactionalID, request.v3AndBelowTransactionalID) else {
            return deny { _ in .transactionalIdAuthorizationFailed }
        }
        let denied = Set(
            request.v3AndBelowTopics.map(\.name).filter { !access.authorize(.write, .topic, $0) })
        guard !denied.isEmpty else { return .allowed }
        return deny {
            denied.contains($0) ? .topicAuthorizationFailed : .operationNotAttempted
        }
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
