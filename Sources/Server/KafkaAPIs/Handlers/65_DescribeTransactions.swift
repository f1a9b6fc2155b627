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
    private typealias TransactionEntry = DescribeTransactionsResponse.TransactionState

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeTransactionsRequest = try scope.request()
        let context = scope.context
        let ids = scope.droppingExcessDuplicates(request.transactionalIDs)
        let access = scope.access
        let collector = ResultCollector<TransactionEntry>(count: ids.count) { described in
            context.respond(DescribeTransactionsResponse(transactionStates: described))
        }
        let boundCollector = LoopBound(collector, on: scope.shard.context.loop)
        for (index, id) in ids.enumerated() {
            let reject: @Sendable (ErrorCode) -> Void = { error in
                boundCollector.run { $0.record(index, TransactionEntry(id, error)) }
            }
            guard !id.isEmpty else {
                reject(.invalidRequest)
                continue
            }
            scope.shard.coordinatorManager.withTransactionCoordinator(id, onRejection: reject) {
                coordinator in
                coordinator.whenCommitted(id) { error in
                    guard error == .none else { return reject(error) }
                    guard let found = coordinator.stateMachine.transactions[id] else {
                        return reject(.transactionalIdNotFound)
                    }
                    let described = TransactionEntry(id, found, access)
                    boundCollector.run { $0.record(index, described) }
                }
            }
        }
    }
}

extension DescribeTransactionsResponse.TransactionState {
    fileprivate init(_ id: Identifier, _ error: ErrorCode) {
        self.init(errorCode: error, transactionalID: id)
    }

    fileprivate init(_ id: Identifier, _ found: TransactionMetadata, _ access: RequestAuthorizer?) {
        self.init(id, .none)
        transactionState = found.state.name
        transactionTimeoutMs = Int32(clamping: found.timeout.inMilliseconds)
        transactionStartTimeMs = found.startedAt.rawValue
        producerID = found.producerID.rawValue
        producerEpoch = found.epoch
        topics = found.partitions.byTopic.compactMap { topic, partitions in
            guard access.canSee(.topic, topic) else { return nil }
            return DescribeTransactionsResponse.TopicData(topic: topic, partitions: partitions)
        }
    }
}
