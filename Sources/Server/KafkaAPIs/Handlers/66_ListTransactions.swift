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
    /// The transactions of one shard. `isComplete` is false if a coordinator is still loading.
    private typealias ShardListing = (entries: [TransactionEntry], isComplete: Bool)

    private typealias TransactionEntry = ListTransactionsResponse.TransactionState

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ListTransactionsRequest = try scope.request()
        let context = scope.context
        let node = scope.shard.context.node
        let names = Set(TransactionMetadata.State.allCases.map(\.name))
        let peers = scope.shard.peers
        let collector = ResultCollector<ShardListing>(count: peers.count) { results in
            var response = ListTransactionsResponse()
            response.unknownStateFilters = request.stateFilters.filter { !names.contains($0) }
            if results.allSatisfy(\.isComplete) {
                response.transactionStates = results.flatMap(\.entries)
                    .sorted { $0.transactionalID < $1.transactionalID }
            } else {
                response.errorCode = .coordinatorLoadInProgress
            }
            respond(context, response, matching: request.transactionalIDPattern ?? "", node)
        }
        let filter = TransactionFilter(request, scope.access)
        let boundCollector = LoopBound(collector, on: scope.shard.context.loop)
        for (index, peer) in peers.enumerated() {
            peer.run { shard in
                let found = list(filter, shard)
                boundCollector.run { $0.record(index, found) }
            }
        }
    }

    /// Filters the response by `pattern` and sends it. As for consumer subscriptions, matching runs off the event loop.
    private static func respond(
        _ context: RequestContext, _ response: ListTransactionsResponse, matching pattern: String,
        _ node: Node
    ) {
        guard !pattern.isEmpty else {
            context.respond(response)
            return
        }
        let isAccepted = node.coordinatorWork.perform(
            for: 0, node.world.fileSystem, in: node.configuration.logDirectories[0]
        ) {
            var response = response
            do throws(PatternError) {
                let names = response.transactionStates.map(\.transactionalID.text)
                let found = Set(
                    try TopicPattern.compile(pattern).matching(names).map(Identifier.init))
                response.transactionStates.removeAll { !found.contains($0.transactionalID) }
            } catch {
                response = ListTransactionsResponse()
                response.errorCode = .invalidRegularExpression
            }
            context.respond(response)
        }
        if !isAccepted {
            context.respond(ListTransactionsResponse(errorCode: .coordinatorNotAvailable))
        }
    }

    private static func list(
        _ filter: TransactionFilter, _ shard: Shard
    ) -> ShardListing {
        var entries: [TransactionEntry] = []
        for coordinator in shard.coordinatorManager.transactions.inOrder {
            switch coordinator.rejection {
            case nil: break
            case .coordinatorLoadInProgress?: return ([], false)
            default: continue
            }
            for (id, transaction) in coordinator.stateMachine.transactions
            where filter.matches(id, transaction, at: shard.context.loop.wallTime) {
                entries.append(
                    TransactionEntry(
                        transactionalID: id, producerID: transaction.producerID.rawValue,
                        transactionState: transaction.state.name))
            }
        }
        return (entries, true)
    }
}

/// Selects the transactions that a ListTransactions request matches and that its client may describe.
private struct TransactionFilter: Sendable {
    private let states: Set<String>
    private let producerIDs: Set<Int64>
    private let durationMs: Int64
    private let access: RequestAuthorizer?

    init(_ request: ListTransactionsRequest, _ access: RequestAuthorizer?) {
        states = Set(request.stateFilters)
        producerIDs = Set(request.producerIDFilters)
        durationMs = request.durationFilter
        self.access = access
    }

    /// Returns whether a transaction passes the filters. An empty filter matches everything, and the duration filter
    /// selects transactions that have run for longer than that duration.
    func matches(_ id: Identifier, _ transaction: TransactionMetadata, at now: Timestamp) -> Bool {
        (states.isEmpty || states.contains(transaction.state.name))
            && (producerIDs.isEmpty || producerIDs.contains(transaction.producerID.rawValue))
            && (durationMs < 0 || now - transaction.startedAt > .milliseconds(durationMs))
            && access.canSee(.transactionalID, id)
    }
}
