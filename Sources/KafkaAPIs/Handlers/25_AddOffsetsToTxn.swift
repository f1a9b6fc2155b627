internal import Bytes
internal import Coordination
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
        let exchange = scope.exchange
        @Sendable func answer(_ error: ErrorCode) {
            var response = AddOffsetsToTxnResponse()
            response.errorCode = error.fenced(toldFrom: 2, in: exchange.version)
            exchange.respond(response)
        }
        let shard = scope.shard
        shard.topicWaiter.whenMade(InternalTopics.offsets) {
            guard let place = shard.context.image.place(of: wire.groupID, in: InternalTopics.offsets) else {
                answer(.coordinatorNotAvailable)
                return
            }
            let request = EnlistRequest(
                wire.transactionalID,
                ProducerClaim(ProducerID(wire.producerID), epoch: wire.producerEpoch),
                [TopicPartition(InternalTopics.offsets, place.partition)])
            shard.coordinatorManager.enlist(request, isQuestion: false, isByLeader: false) { answer($0[0]) }
        }
    }
}
