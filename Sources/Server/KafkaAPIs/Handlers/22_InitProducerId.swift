internal import Bytes
internal import ClusterMembership
internal import Coordinators
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for InitProducerId (v0 to v5), which allocates a producer ID (KIP-98). For a transactional ID it returns
/// that ID's producer ID and fences the previous producer. Two-phase commit (v6, KIP-939) is not supported.
///
/// - v3: adds the current producer ID and epoch, so that a producer can recover from an error (KIP-360).
/// - v4: returns PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588).
/// - v5: allows the error TRANSACTION_ABORTABLE (KIP-890).
enum InitProducerIdHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: InitProducerIdRequest = try scope.request()
        let context = scope.context
        // The request must contain both the producer ID and the epoch, or neither.
        guard (request.producerID < 0) == (request.producerEpoch < 0) else {
            context.respond(InitProducerIdResponse(.error(.invalidRequest), context.version))
            return
        }
        if let id = request.transactionalID {
            handleTransactional(id, request, scope.shard) { reply in
                context.respond(InitProducerIdResponse(reply, context.version))
            }
            return
        }
        scope.shard.controlPlane?.run { cluster in
            cluster.producerIDs.allocate { error, id in
                // An idempotent producer always gets a new ID, also when it recovers or has exhausted its epoch.
                let reply = error == .none ? TransactionReply.producer(id, epoch: 0) : .error(error)
                context.respond(InitProducerIdResponse(reply, context.version))
            }
        }
    }

    private static func handleTransactional(
        _ id: Identifier, _ request: InitProducerIdRequest, _ shard: Shard,
        _ completion: @escaping @Sendable (TransactionReply) -> Void
    ) {
        guard !id.isEmpty else {
            completion(.error(.invalidRequest))
            return
        }
        let currentProducer =
            request.producerID < 0
            ? nil
            : TransactionalProducerIdentity(
                ProducerID(request.producerID), epoch: request.producerEpoch)
        let initRequest = InitProducerIDParams(
            id, timeout: .milliseconds(request.transactionTimeoutMs),
            currentProducer: currentProducer)
        shard.coordinatorManager.withTransactionCoordinator(
            id, onRejection: { completion(.error($0)) }
        ) { coordinator in
            coordinator.handle(id, completion) { stateMachine, newProducerID, ticket, time in
                stateMachine.initProducerID(
                    initRequest, newProducerID: newProducerID, ticket, time: time)
            }
        }
    }
}

extension InitProducerIdResponse {
    fileprivate init(_ reply: TransactionReply, _ version: Int16) {
        self.init(producerEpoch: -1)
        switch reply {
        case .error(let error): errorCode = error.downgradingProducerFenced(before: 4, in: version)
        case .producer(let id, let epoch):
            producerID = id.rawValue
            producerEpoch = epoch
        case .needsProducerID, .partitions:
            preconditionFailure("Unexpected coordinator reply to InitProducerId.")
        }
    }
}
