internal import Bytes
internal import Configuration
internal import Coordinators
internal import Model
internal import Patterns
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The handler for ListTransactions (v0 to v2), which lists the transactional IDs that this broker coordinates
/// (KIP-664).
///
/// - v1: filters by transaction duration (KIP-994).
/// - v2: filters by a regular expression on the transactional ID (KIP-1152).
enum ListTransactionsHandler {
    private typealias Shown = ListTransactionsResponse.TransactionState

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ListTransactionsRequest = try scope.request()
        let exchange = scope.exchange
        let node = scope.shard.context.node
        let names = Set(Transaction.State.allCases.map(\.name))
        let peers = scope.shard.peers
        let gather = Gather<([Shown], isWhole: Bool)>(count: peers.count) { answers in
            var response = ListTransactionsResponse()
            response.unknownStateFilters = request.stateFilters.filter { !names.contains($0) }
            if answers.allSatisfy(\.isWhole) {
                response.transactionStates = answers.flatMap(\.0)
                    .sorted { $0.transactionalID < $1.transactionalID }
            } else {
                response.errorCode = .coordinatorLoadInProgress
            }
            respond(exchange, response, matching: request.transactionalIDPattern ?? "", node)
        }
        let filter = TransactionFilter(request, scope.access)
        let home = LoopBound(gather, on: scope.shard.context.loop)
        for (index, peer) in peers.enumerated() {
            peer.run { shard in
                let found = list(filter, shard)
                home.run { $0.take(index, found) }
            }
        }
    }

    /// Filters the response by `pattern` and sends it. As for consumer subscriptions, matching runs off the event loop.
    private static func respond(
        _ exchange: Exchange, _ response: ListTransactionsResponse, matching pattern: String,
        _ node: Node
    ) {
        guard !pattern.isEmpty else {
            exchange.respond(response)
            return
        }
        let isTaken = node.coordinatorWork.perform(
            for: 0, node.world.fileSystem, in: node.configuration.logDirectories[0]
        ) {
            var response = response
            do throws(PatternError) {
                let names = response.transactionStates.map(\.transactionalID.text)
                let found = Set(
                    try TopicPattern.compile(pattern).matching(names).map(Identifier.init))
                response.transactionStates.removeAll { !found.contains($0.transactionalID) }
            } catch {
                response.transactionStates = []
                response.errorCode = .invalidRegularExpression
            }
            exchange.respond(response)
        }
        if !isTaken {
            var refusal = ListTransactionsResponse()
            refusal.errorCode = .coordinatorNotAvailable
            exchange.respond(refusal)
        }
    }

    private static func list(
        _ filter: TransactionFilter, _ shard: Shard
    ) -> ([Shown], isWhole: Bool) {
        var shown: [Shown] = []
        for coordinator in shard.coordinatorManager.transactions.inOrder {
            switch coordinator.refusal {
            case nil: break
            case .coordinatorLoadInProgress?: return ([], false)
            default: continue
            }
            for (id, transaction) in coordinator.mind.transactions
            where filter.matches(id, transaction, at: shard.context.loop.wallTime) {
                var state = Shown()
                state.transactionalID = id
                state.producerID = transaction.producerID.rawValue
                state.transactionState = transaction.state.name
                shown.append(state)
            }
        }
        return (shown, true)
    }
}

/// Selects the transactions that a ListTransactions request matches and that its client may describe.
private struct TransactionFilter: Sendable {
    private let states: Set<String>
    private let producerIDs: Set<Int64>
    private let durationMs: Int64
    private let access: Access?

    init(_ request: ListTransactionsRequest, _ access: Access?) {
        states = Set(request.stateFilters)
        producerIDs = Set(request.producerIDFilters)
        durationMs = request.durationFilter
        self.access = access
    }

    /// An empty filter matches everything. The duration selects transactions that have run for longer.
    func matches(_ id: Identifier, _ transaction: Transaction, at now: Timestamp) -> Bool {
        (states.isEmpty || states.contains(transaction.state.name))
            && (producerIDs.isEmpty || producerIDs.contains(transaction.producerID.rawValue))
            && (durationMs < 0 || now - transaction.startedAt > .milliseconds(durationMs))
            && access.canSee(.transactionalID, id)
    }
}
