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
        let context = scope.context
        let bumpsEpoch = context.version >= 5
        let request = EndTransactionParams(
            wire.transactionalID,
            TransactionalProducerIdentity(ProducerID(wire.producerID), epoch: wire.producerEpoch),
            isCommit: wire.committed, bumpsEpoch: bumpsEpoch)
        @Sendable func respond(_ reply: TransactionReply) {
            var response = EndTxnResponse()
            switch reply {
            case .error(let error):
                response.errorCode = error.downgradingProducerFenced(before: 2, in: context.version)
            case .producer(let id, let epoch):
                guard bumpsEpoch else { break }
                response.producerID = id.rawValue
                response.producerEpoch = epoch
            case .needsProducerID, .partitions:
                preconditionFailure("Unexpected coordinator reply to EndTxn.")
            }
            context.respond(response)
        }
        scope.shard.coordinatorManager.withTransactionCoordinator(
            request.id, onRejection: { respond(.error($0)) }
        ) {
            $0.handle(request.id, respond) { stateMachine, newProducerID, ticket, time in
                stateMachine.endTransaction(
                    request, newProducerID: newProducerID, ticket, time: time)
            }
        }
    }
}
