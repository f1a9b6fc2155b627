internal import Bytes
internal import Coordinators
internal import Groups
internal import Metadata
internal import Model
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for TxnOffsetCommit (v0 to v6), which stores offsets that take effect when the producer's transaction
/// commits (KIP-98).
///
/// - v2: adds the leader epoch (KIP-320) and can return COORDINATOR_LOAD_IN_PROGRESS.
/// - v3: adds the member ID, group instance ID and generation for fencing (KIP-447).
/// - v4: can return TRANSACTION_ABORTABLE (KIP-890).
/// - v5: adds the group's offsets partition to the transaction implicitly (KIP-890).
/// - v6: identifies topics by ID, and can return GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319).
enum TxnOffsetCommitHandler {
    private static let implicitAddVersion: Int16 = 5
    private static let topicIDVersion: Int16 = 6
    /// The first TxnOffsetCommit version that supports TRANSACTION_ABORTABLE.
    private static let abortableVersion: Int16 = 4
    /// The first TxnOffsetCommit version whose producers retry after COORDINATOR_LOAD_IN_PROGRESS (KAFKA-9656).
    private static let loadingVersion: Int16 = 2

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: TxnOffsetCommitRequest = try scope.request()
        let context = scope.context
        let image = scope.shard.context.image
        let request = commit(wire, context.version, image)
        let verification = TransactionVerificationRequest(
            transactionalID: wire.transactionalID,
            producer: TransactionalProducerIdentity(
                ProducerID(wire.producerID), epoch: wire.producerEpoch),
            addsPartition: context.version >= implicitAddVersion)
        let producer = TransactionalOffsetProducer(
            id: verification.producer.id, epoch: verification.producer.epoch)
        @Sendable func respond(_ reply: GroupReply) {
            context.respond(response(request.errorCodes(after: reply), wire, image))
        }
        guard request.hasKnownPartition else { return respond(.error(.none)) }
        @Sendable func reject(_ error: ErrorCode) {
            respond(.error(clientError(error, to: context.version)))
        }
        scope.shard.coordinatorManager.withGroupCoordinator(request.groupID, onRejection: reject) {
            coordinator in
            coordinator.verifyTransaction(verification) { error in
                guard error == .none else {
                    reject(error)
                    return
                }
                coordinator.handle(request.groupID, respond) { stateMachine, ticket, now, time in
                    stateMachine.commit(request, by: producer, ticket, now: now, time: time)
                }
            }
        }
    }

    static func clientError(_ error: ErrorCode, to version: Int16) -> ErrorCode {
        switch error {
        // After COORDINATOR_LOAD_IN_PROGRESS the producer retries without looking up the coordinator again.
        case .notEnoughReplicas, .concurrentTransactions, .coordinatorLoadInProgress:
            version < loadingVersion ? .coordinatorNotAvailable : .coordinatorLoadInProgress
        case .producerFenced: .invalidProducerEpoch
        case .transactionAbortable where version < abortableVersion: .invalidTxnState
        default: error
        }
    }

    private static func commit(
        _ wire: TxnOffsetCommitRequest, _ version: Int16, _ image: MetadataImage
    ) -> OffsetCommit {
        var commit = OffsetCommit(
            wire.groupID,
            MemberIdentity(
                wire.memberID, instanceID: wire.groupInstanceID,
                generation: wire.generationIDOrMemberEpoch))
        let usesTopicIDs = version >= topicIDVersion
        commit.supportsTransactionalEpochErrors = usesTopicIDs
        for topic in wire.topics {
            commit.add(
                topic.partitions, topicName: topic.name,
                topicID: usesTopicIDs ? TopicID(topic.topicID) : nil, in: image)
        }
        return commit
    }

    private static func response(
        _ codes: [ErrorCode], _ wire: TxnOffsetCommitRequest, _ image: MetadataImage
    ) -> TxnOffsetCommitResponse {
        var index = 0
        let topics = wire.topics.map { topic in
            TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic(
                name: topic.name, topicID: topic.topicID,
                partitions: topic.partitions.map { partition in
                    defer { index += 1 }
                    return .init(partitionIndex: partition.partitionIndex, errorCode: codes[index])
                })
        }
        return TxnOffsetCommitResponse(
            topics: topics.withUnknownPartitionsFirst(topicExists: image.hasTopic))
    }
}
