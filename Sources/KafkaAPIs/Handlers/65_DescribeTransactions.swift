internal import Bytes
internal import Coordinators
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for DescribeTransactions (v0), which returns the state of transactional IDs that this broker coordinates
/// (KIP-664).
enum DescribeTransactionsHandler {
    private typealias Shown = DescribeTransactionsResponse.TransactionState

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeTransactionsRequest = try scope.request()
        let exchange = scope.exchange
        let ids = scope.limitingRepeats(request.transactionalIDs)
        let access = scope.access
        let gather = Gather<Shown>(count: ids.count) { shown in
            var response = DescribeTransactionsResponse()
            response.transactionStates = shown
            exchange.respond(response)
        }
        let home = LoopBound(gather, on: scope.shard.context.loop)
        for (index, id) in ids.enumerated() {
            let refused: @Sendable (ErrorCode) -> Void = { error in
                home.run { $0.take(index, Shown(id, error)) }
            }
            guard !id.isEmpty else {
                refused(.invalidRequest)
                continue
            }
            scope.shard.coordinatorManager.coordinateTransaction(id, refused: refused) { coordinator in
                coordinator.whenCommitted(id) { error in
                    guard error == .none else { return refused(error) }
                    guard let found = coordinator.mind.transactions[id] else {
                        return refused(.transactionalIdNotFound)
                    }
                    let shown = Shown(id, found, access)
                    home.run { $0.take(index, shown) }
                }
            }
        }
    }
}

extension DescribeTransactionsResponse.TransactionState {
    fileprivate init(_ id: Identifier, _ error: ErrorCode) {
        self.init()
        transactionalID = id
        errorCode = error
    }

    fileprivate init(_ id: Identifier, _ found: Transaction, _ access: Access?) {
        self.init(id, .none)
        transactionState = found.state.name
        transactionTimeoutMs = Int32(clamping: found.timeout.inMilliseconds)
        transactionStartTimeMs = found.startedAt.rawValue
        producerID = found.producerID.rawValue
        producerEpoch = found.epoch
        topics = found.partitions.byTopic.compactMap { topic, partitions in
            guard access.canSee(.topic, topic) else { return nil }
            var shown = DescribeTransactionsResponse.TopicData()
            shown.topic = topic
            shown.partitions = partitions
            return shown
        }
    }
}
