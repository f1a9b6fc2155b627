internal import Bytes
internal import Coordinators
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for AddOffsetsToTxn (v0 to v4), which adds a group's partition of `__consumer_offsets` to a transaction
/// so that the producer can commit offsets in it (KIP-98, KIP-447).
///
/// - v2: returns PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
enum AddOffsetsToTxnHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: AddOffsetsToTxnRequest = try scope.request()
        let context = scope.context
        @Sendable func respond(_ error: ErrorCode) {
            let code = error.downgradingProducerFenced(before: 2, in: context.version)
            context.respond(AddOffsetsToTxnResponse(errorCode: code))
        }
        let shard = scope.shard
        shard.topicWaiter.ensureInternalTopic(InternalTopics.offsets) {
            guard
                let offsetsPartition = shard.context.coordinatorPartition(
                    of: wire.groupID, in: InternalTopics.offsets)
            else {
                respond(.coordinatorNotAvailable)
                return
            }
            let request = AddPartitionsParams(
                wire.transactionalID,
                TransactionalProducerIdentity(
                    ProducerID(wire.producerID), epoch: wire.producerEpoch),
                [TopicPartition(InternalTopics.offsets, offsetsPartition.partition)])
            shard.coordinatorManager.addPartitionsToTransaction(
                request, verifyOnly: false, isByLeader: false
            ) { respond($0[0]) }
        }
    }
}
