internal import Bytes
internal import Configuration
internal import InternalRecords
internal import Metadata
package import Model
internal import Ports
internal import Records
internal import Replicas
package import ServerCore
internal import Telemetry
package import Transactions
internal import Wire

/// The transaction coordinator for one partition of `__transaction_state` during one leader epoch. It drives the
/// `TransactionCoordinatorShard` state machine and executes its effects. Confined to the partition's loop.
package final class TransactionCoordinator: Coordinator {
    let key: PartitionKey
    unowned let coordinatorManager: CoordinatorManager
    package var context: ShardContext { coordinatorManager.context }
    private let runtime: CoordinatorRuntime<TransactionReply>
    package private(set) var stateMachine: TransactionCoordinatorShard
    /// The requests for transactional IDs whose previous transaction is still completing, in arrival order.
    private var held: [Identifier: [HeldRequest]] = [:]
    /// The undeleted topics for which this coordinator has failed to abort the transactions that were open when the
    /// topic was deleted. The write to `__transaction_state` has failed, and must be retried.
    private var topicsWithPendingAborts: [TopicID] = []

    /// A request that waits for the previous transaction's markers to be written.
    private struct HeldRequest {
        let deadline: Instant
        let begin: () -> Void
    }

    /// How long a request waits for markers. It then fails with CONCURRENT_TRANSACTIONS, and the client retries.
    static let markerTimeout = Duration.milliseconds(200)

    init(_ partition: Partition, epoch: LeaderEpoch, coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        key = partition.key
        runtime = CoordinatorRuntime(
            partition, epoch: epoch,
            writeTimeout: coordinatorManager.context.brokerSettings.duration("request.timeout.ms")
        ) { .error($0) }
        stateMachine = TransactionCoordinatorShard(
            settings: coordinatorManager.transactions.settings)
    }

    var epoch: LeaderEpoch { runtime.log.epoch }
    package var rejection: ErrorCode? { runtime.rejection }
    package func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { runtime.whenLoaded(body) }

    // MARK: Lifecycle

    /// Loads the partition's log and then starts to serve requests.
    package func load() {
        runtime.load { [weak self] (entry) throws(DecodeError) in
            guard case .record(let record, _) = entry, let key = record.key,
                let read = try TransactionRecord(key: key, value: record.value)
            else { return }
            self?.stateMachine.load(read)
        } failed: { [coordinatorManager, key] error in
            coordinatorManager.context.node.log.error(
                "transactionLoadFailed", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.activate(bytes, took)
        }
    }

    private func activate(_ bytes: Int, _ took: Duration) {
        coordinatorManager.transactions.metrics.recordLoadTime(took: took)
        context.logSummarized(
            "transactionsLoaded", partition: "\(InternalTopics.transactions)-\(key.partition)",
            totals: [
                "ids": stateMachine.transactions.count, "bytes": bytes,
                "loadTimeMs": Int(took.inMilliseconds),
            ])
        perform(stateMachine.loaded(now: context.loop.now, time: context.loop.wallTime))
        abortTransactions(in: context.image.deletedTopicIDs)
    }

    /// Aborts the transactions that have been open since before one of these topics was deleted, if that topic is being
    /// undeleted or has been undeleted.
    func abortTransactions(in deletedTopics: [TopicID]) {
        for id in deletedTopics
        where runtime.isActive && stateMachine.counts[.ongoing, default: 0] > 0 {
            guard let topic = context.image.deletedTopic(id), let restore = topic.restore,
                restore.phase != .failed, let layout = topic.layout()
            else { continue }
            func aborts() -> [TransactionEffect] {
                stateMachine.abortTransactions(
                    writingTo: topic.name, deletedAt: Timestamp(layout.deletedAtMs),
                    time: context.loop.wallTime)
            }
            perform(aborts())
            if !aborts().isEmpty, !topicsWithPendingAborts.contains(id) {
                topicsWithPendingAborts.append(id)
            }
        }
    }

    /// Retries the abort of each transaction that was open when its topic was deleted, if the earlier write to
    /// `__transaction_state` has failed. The restored topic discards the records of such a transaction, so the
    /// transaction must not commit. The coordinator therefore calls this method before it handles each request.
    private func retryPendingAborts() {
        guard !topicsWithPendingAborts.isEmpty else { return }
        let topics = topicsWithPendingAborts
        topicsWithPendingAborts = []
        abortTransactions(in: topics)
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() {
        runtime.close()
        held = [:]
    }

    func settingsChanged(_ settings: TransactionSettings) { stateMachine.settings = settings }

    /// Completes the requests whose writes are now committed. Called when the partition's high watermark advances.
    package func highWatermarkMoved() { runtime.commits.highWatermarkMoved() }

    // MARK: Requests

    /// Passes a request to the coordinator's state machine by calling `operation` with a `RequestTicket` that
    /// identifies the request. `respond` receives the state machine's reply.
    ///
    /// - Parameter waitsForCompletion: Whether the request waits for a completing transaction to finish.
    func handle(
        _ id: Identifier, waitsForCompletion: Bool = true,
        _ respond: @escaping (TransactionReply) -> Void,
        _ operation:
            @escaping (inout TransactionCoordinatorShard, RequestTicket, Timestamp) ->
            [TransactionEffect]
    ) {
        guard let ticket = runtime.register(id, respond) else { return }
        let begin = { [weak self] in
            guard let self else { return }
            self.retryPendingAborts()
            self.perform(operation(&self.stateMachine, ticket, self.context.loop.wallTime))
        }
        guard waitsForCompletion, held[id] != nil || stateMachine.isCompleting(id) else {
            return begin()
        }
        let deadline = context.loop.now + Self.markerTimeout
        held[id, default: []].append(HeldRequest(deadline: deadline, begin: begin))
        context.loop.scheduleTimer(at: deadline) { [weak self] in self?.resumeHeldRequests(id) }
    }

    /// Resumes the delayed requests of transactional ID `id` if its previous transaction has completed or their wait
    /// has timed out.
    private func resumeHeldRequests(_ id: Identifier) {
        while runtime.isActive, let next = held[id]?.first {
            guard !stateMachine.isCompleting(id) || next.deadline <= context.loop.now else {
                return
            }
            held[id]?.removeFirst()
            next.begin()
        }
        held[id] = nil
    }

    /// Calls `body` once all writes to `id` are committed.
    package func whenCommitted(_ id: Identifier, _ body: @escaping (ErrorCode) -> Void) {
        runtime.commits.whenCommitted(id, body)
    }

    /// Handles a request that may need a new producer ID. If it does, allocates one and calls `operation` again with
    /// it.
    package func handle(
        _ id: Identifier, fresh: ProducerID? = nil,
        _ respond: @escaping @Sendable (TransactionReply) -> Void,
        _ operation:
            @escaping @Sendable (
                inout TransactionCoordinatorShard, ProducerID?, RequestTicket, Timestamp
            ) ->
            [TransactionEffect]
    ) {
        handle(id) { [weak self] reply in
            guard case .needsProducerID = reply else {
                respond(reply)
                return
            }
            self?.allocateProducerID(respond) { coordinator, fresh in
                coordinator.handle(id, fresh: fresh, respond, operation)
            }
        } _: { stateMachine, ticket, time in
            operation(&stateMachine, fresh, ticket, time)
        }
    }

    private func allocateProducerID(
        _ respond: @escaping @Sendable (TransactionReply) -> Void,
        _ body: @escaping @Sendable (TransactionCoordinator, ProducerID) -> Void
    ) {
        let home = LoopBound(self, on: context.loop)
        context.controlPlane?.run { cluster in
            cluster.allocateProducerID { error, id in
                home.run { coordinator in
                    if let rejection = error == .none ? coordinator.rejection : error {
                        respond(.error(rejection))
                    } else {
                        body(coordinator, id)
                    }
                }
            }
        }
    }

    // MARK: Effects

    private func perform(_ effects: [TransactionEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): respondFromMemory(ticket, reply)
            case .write(let changes, let pendingReply): write(changes, pendingReply)
            case .writeMarkers(let order):
                coordinatorManager.transactions.markers.send(order, for: self)
            }
        }
        runtime.arm(at: stateMachine.nextDeadline, for: self) { $0.timePassed() }
    }

    private func timePassed() {
        guard runtime.isActive else { return }
        perform(stateMachine.timePassed(now: context.loop.now, time: context.loop.wallTime))
    }

    /// Sends a response that the transaction coordinator can build from its in-memory state, without a write.
    ///
    /// If this broker's lease has expired, another coordinator may have taken over, and the response could describe an
    /// old transaction. The method then rewrites the transaction's state to the log before it responds, because a
    /// replaced coordinator cannot commit that write. Transactions thus keep working without a controller.
    ///
    /// CONCURRENT_TRANSACTIONS only requests a retry, so it needs no lease while the partition can commit. A wait would
    /// also delay the other verifications in a partition leader's request.
    private func respondFromMemory(_ ticket: RequestTicket, _ reply: TransactionReply) {
        let requestsRetry =
            reply == .error(.concurrentTransactions)
            && !coordinatorManager.replicaManager.cannotCommit(to: key)
        if hasValidLease || requestsRetry { return runtime.completeWhenCommitted(ticket, reply) }
        if let id = runtime.requestKey(of: ticket),
            let write = stateMachine.confirmOwnership(id, ticket, reply)
        {
            return perform([write])
        }
        whenLeaseIsValid { [weak self] error in
            error == .none
                ? self?.runtime.completeWhenCommitted(ticket, reply)
                : self?.runtime.complete(ticket, reply, unless: error)
        }
    }

    private func write(_ changes: [TransactionChange], _ pendingReply: PendingTransactionReply?) {
        switch append(changes) {
        case .success(let required):
            stateMachine.appended(changes)
            for change in changes {
                runtime.commits.recordWrite(change.id, upTo: required)
                guard held[change.id] != nil, !stateMachine.isCompleting(change.id) else {
                    continue
                }
                context.loop.atEndOfIteration { [weak self] in self?.resumeHeldRequests(change.id) }
            }
            if let pendingReply {
                runtime.commits.wait(for: required) { [weak self] error in
                    self?.runtime.complete(pendingReply.ticket, pendingReply.reply, unless: error)
                }
            }
            guard changes.contains(where: \.isDecision) else { return }
            runtime.commits.wait(for: required, waitsIndefinitely: true) { [weak self] error in
                guard error == .none, let self else { return }
                self.perform(self.stateMachine.committed(changes, time: self.context.loop.wallTime))
            }
        case .failure(let error):
            context.node.log.write(
                .warn, "transactionWriteFailed", peer: "\(key.partition)",
                ["id": changes[0].id, "cause": error.code.name])
            stateMachine.failed(changes, now: context.loop.now)
            if let pendingReply {
                runtime.complete(pendingReply.ticket, pendingReply.reply, unless: error.code)
            }
        }
    }

    private func append(_ changes: [TransactionChange]) -> Result<Offset, CoordinatorError> {
        runtime.log.append(changes, by: nil) { (change) throws(EncodeError) in
            try change.record.framed(version: change.recordVersion)
        }
    }

    /// Reports that the transaction marker has been written to `partitions`, or that they have been deleted.
    func markersWritten(_ order: TransactionMarkerRequest, in partitions: [TopicPartition]) {
        guard runtime.isActive else { return }
        perform(stateMachine.markersWritten(order, in: partitions, time: context.loop.wallTime))
    }
}
