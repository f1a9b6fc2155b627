internal import Bytes
internal import Model
internal import Ports
internal import Transactions
internal import WireMessages

/// InitProducerId, v0 to v5 (KIP-98, 360, 890): a new producer id, or that of a transactional id, whose former producer
/// is fenced. Not supported: two-phase commit (v6, KIP-939).
enum InitProducerIdHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: InitProducerIdRequest = try scope.request()
        let exchange = scope.exchange
        // Who it was is told whole or not at all.
        guard (request.producerID < 0) == (request.producerEpoch < 0) else {
            exchange.respond(InitProducerIdResponse(.error(.invalidRequest), exchange.version))
            return
        }
        if let id = request.transactionalID {
            transactional(id, request, scope.shard) { reply in
                exchange.respond(InitProducerIdResponse(reply, exchange.version))
            }
            return
        }
        scope.shard.cluster?.run { cluster in
            cluster.producerIDs.take { error, id in
                // A producer whose epoch is used up, or that asks to be recovered, begins with a new id.
                let reply = error == .none ? TransactionReply.producer(id, epoch: 0) : .error(error)
                exchange.respond(InitProducerIdResponse(reply, exchange.version))
            }
        }
    }

    private static func transactional(
        _ id: Identifier, _ request: InitProducerIdRequest, _ shard: Shard,
        _ answer: @escaping @Sendable (TransactionReply) -> Void
    ) {
        guard !id.isEmpty else {
            answer(.error(.invalidRequest))
            return
        }
        let former =
            request.producerID < 0
            ? nil : ProducerClaim(ProducerID(request.producerID), epoch: request.producerEpoch)
        let wish = InitializeRequest(
            id, timeout: .milliseconds(request.transactionTimeoutMs), former: former)
        shard.coordinateTransaction(id, refused: { answer(.error($0)) }) { coordinator in
            coordinator.handle(id, answer) { mind, fresh, ticket, time in
                mind.initialize(wish, fresh: fresh, ticket, time: time)
            }
        }
    }
}

extension InitProducerIdResponse {
    fileprivate init(_ reply: TransactionReply, _ version: Int16) {
        self.init()
        producerEpoch = -1
        switch reply {
        case .error(let error): errorCode = error.fenced(toldFrom: 4, in: version)
        case .producer(let id, let epoch):
            producerID = id.rawValue
            producerEpoch = epoch
        case .needsProducerID, .partitions:
            preconditionFailure("who begins is told who it is")
        }
    }
}
