internal import Bytes
internal import Coordinators
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for EndTxn (v0 to v5), which commits or aborts a transaction (KIP-98). It responds once the decision is
/// durable. The coordinator writes the transaction markers afterwards.
///
/// - v2: returns PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
/// - v5: bumps the producer epoch and returns the new producer ID and epoch (KIP-890).
enum EndTxnHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let wire: EndTxnRequest = try scope.request()
        let exchange = scope.exchange
        let raisesEpoch = exchange.version >= 5
        let request = EndRequest(
            wire.transactionalID,
            ProducerClaim(ProducerID(wire.producerID), epoch: wire.producerEpoch),
            isCommit: wire.committed, raisesEpoch: raisesEpoch)
        @Sendable func answer(_ reply: TransactionReply) {
            var response = EndTxnResponse()
            switch reply {
            case .error(let error):
                response.errorCode = error.fenced(toldFrom: 2, in: exchange.version)
            case .producer(let id, let epoch):
                guard raisesEpoch else { break }
                response.producerID = id.rawValue
                response.producerEpoch = epoch
            case .needsProducerID, .partitions:
                preconditionFailure("Unexpected coordinator reply to EndTxn.")
            }
            exchange.respond(response)
        }
        scope.shard.coordinatorManager.coordinateTransaction(request.id, refused: { answer(.error($0)) }) {
            $0.handle(request.id, answer) { mind, fresh, ticket, time in
                mind.end(request, fresh: fresh, ticket, time: time)
            }
        }
    }
}
