internal import Model
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// Authorization of the transaction APIs.
extension AccessGate {
    static let transactions: [ApiKey: AccessGate] = [
        .initProducerId: .checking(InitProducerIdRequest.self) { request, _, access in
            let refusal: ErrorCode
            if let id = request.transactionalID {
                guard !access.may(.write, .transactionalID, id) else { return .passed }
                refusal = .transactionalIdAuthorizationFailed
            } else {
                guard !access.mayWriteOnce else { return .passed }
                refusal = .clusterAuthorizationFailed
            }
            return .refused(.init(errorCode: refusal, producerEpoch: -1))
        },
        .addPartitionsToTxn: .checking(AddPartitionsToTxnRequest.self, passPartitions),
        .addOffsetsToTxn: .checking(AddOffsetsToTxnRequest.self) { request, _, access in
            guard access.may(.write, .transactionalID, request.transactionalID) else {
                return .refused(.init(errorCode: .transactionalIdAuthorizationFailed))
            }
            guard access.may(.read, .group, request.groupID) else {
                return .refused(.init(errorCode: .groupAuthorizationFailed))
            }
            return .passed
        },
        .endTxn: .checking(EndTxnRequest.self) { request, _, access in
            access.may(.write, .transactionalID, request.transactionalID)
                ? .passed : .refused(.init(errorCode: .transactionalIdAuthorizationFailed))
        },
        .writeTxnMarkers: .checking(WriteTxnMarkersRequest.self) { request, _, access in
            guard !access.isAllowed(.alter), !access.may(.clusterAction) else { return .passed }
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
            return .refused(response)
        },
        .txnOffsetCommit: .checking(TxnOffsetCommitRequest.self) { request, _, access in
            var whole: ErrorCode?
            if !access.may(.write, .transactionalID, request.transactionalID) {
                whole = .transactionalIdAuthorizationFailed
            } else if !access.may(.read, .group, request.groupID) {
                whole = .groupAuthorizationFailed
            }
            if let whole { return .refused(.init(topics: request.topics.map { .init($0, whole) })) }
            let refused = request.topics.takeOut { access.may(.read, .topic, $0.name) }
            guard !refused.isEmpty else { return .passed }
            return .amended { response in
                response.topics += refused.map { .init($0, .topicAuthorizationFailed) }
            }
        },
        .describeTransactions: .each(
            DescribeTransactionsRequest.self, \.transactionalIDs, \.transactionStates,
            needs: { $2.may(.describe, .transactionalID, $0) },
            else: { .init(errorCode: .transactionalIdAuthorizationFailed, transactionalID: $0) }),
        // The handler skips hidden transactional ids.
        .listTransactions: .open,
    ]

    /// Authorizes AddPartitionsToTxn. If any topic is unauthorized, no partition is added.
    @Sendable private static func passPartitions(
        _ request: inout AddPartitionsToTxnRequest, _ scope: RequestScope, _ access: Access
    ) -> Verdict<AddPartitionsToTxnResponse> {
        // Only brokers send v4 and later, on behalf of producers that they have already authorized.
        guard scope.exchange.version < 4 else {
            return access.may(.clusterAction)
                ? .passed : .refused(.init(errorCode: .clusterAuthorizationFailed))
        }
        typealias Topic = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult
        func answer(_ error: (Identifier) -> ErrorCode) -> Verdict<AddPartitionsToTxnResponse> {
            let topics = request.v3AndBelowTopics.map { topic in
                let code = error(topic.name).rawValue
                return Topic(
                    name: topic.name,
                    resultsByPartition: topic.partitions.map {
                        .init(partitionIndex: $0, partitionErrorCode: code)
                    })
            }
            return .refused(.init(resultsByTopicV3AndBelow: topics))
        }
        guard access.may(.write, .transactionalID, request.v3AndBelowTransactionalID) else {
            return answer { _ in .transactionalIdAuthorizationFailed }
        }
        let refused = Set(
            request.v3AndBelowTopics.map(\.name).filter { !access.may(.write, .topic, $0) })
        guard !refused.isEmpty else { return .passed }
        return answer {
            refused.contains($0) ? .topicAuthorizationFailed : .operationNotAttempted
        }
    }
}

extension TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic {
    fileprivate init(
        _ topic: TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic, _ error: ErrorCode
    ) {
        self.init()
        name = topic.name
        partitions = topic.partitions.map {
            .init(partitionIndex: $0.partitionIndex, errorCode: error)
        }
    }
}
