internal import Bytes
internal import Configuration
package import Coordination
internal import InternalRecords
package import Model
internal import Ports
internal import Records
internal import Replicas
package import ServerCore
internal import Telemetry
package import Transactions
internal import Wire

/// The transaction coordinator for one partition of `__transaction_state` during one leader epoch. It drives the
/// `TransactionShard` state machine and executes its effects. Confined to the partition's loop.
package final class TransactionCoordinator: Coordinator {
    let key: PartitionKey
    unowned let coordinatorManager: CoordinatorManager
    package var context: ShardContext { coordinatorManager.context }
    private let desk: CoordinatorDesk<TransactionReply>
    package private(set) var mind: TransactionShard
    /// The requests for transactional IDs whose previous transaction is still completing, in arrival order.
    private var held: [Identifier: [HeldRequest]] = [:]

    /// A request that waits for the previous transaction's markers to be written.
    private struct HeldRequest {
        let deadline: Instant
        let begin: () -> Void
    }

    /// How long a request waits for markers. It then fails with CONCURRENT_TRANSACTIONS, and the client retries.
    static let markerPatience = Duration.milliseconds(200)

    init(_ partition: Partition, epoch: LeaderEpoch, coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        key = partition.key
        desk = CoordinatorDesk(
            partition, epoch: epoch, patience: coordinatorManager.context.brokerSettings.duration("request.timeout.ms")
        ) { .error($0) }
        mind = TransactionShard(settings: coordinatorManager.transactions.settings)
    }

    var epoch: LeaderEpoch { desk.log.epoch }
    package var refusal: ErrorCode? { desk.refusal }
    package func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { desk.whenLoaded(body) }

    // MARK: Lifecycle

    /// Loads the partition's log and then starts to serve requests.
    package func load() {
        desk.load { [weak self] (entry) throws(DecodeError) in
            guard case .record(let record, _) = entry, let key = record.key,
                let read = try TransactionRecord(key: key, value: record.value)
            else { return }
            self?.mind.load(read)
        } failed: { [coordinatorManager, key] error in
            coordinatorManager.context.node.log.error(
                "transactionLoadFailed", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.serve(bytes, took)
        }
    }

    private func serve(_ bytes: Int, _ took: Duration) {
        coordinatorManager.transactions.metrics.loaded(took: took)
        context.node.log.info(
            "transactionsLoaded",
            [
                "partition": key.partition, "epoch": epoch.rawValue,
                "ids": mind.transactions.count, "bytes": bytes,
                "took": took,
            ])
        perform(mind.loaded(now: context.loop.now, time: context.loop.wallTime))
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() {
        desk.close()
        held = [:]
    }

    func settingsChanged(_ settings: TransactionSettings) { mind.settings = settings }

    /// Called by the partition.
    package func highWatermarkMoved() { desk.commits.highWatermarkMoved() }

    // MARK: Requests

    /// Passes a request to the state machine. `ask` receives the ticket that identifies the `answer` callback.
    ///
    /// - Parameter isPatient: Whether the request waits for a completing transaction to finish.
    func handle(
        _ id: Identifier, isPatient: Bool = true, _ answer: @escaping (TransactionReply) -> Void,
        _ ask: @escaping (inout TransactionShard, Ticket, Timestamp) -> [TransactionEffect]
    ) {
        guard let ticket = desk.take(id, answer) else { return }
        let begin = { [weak self] in
            guard let self else { return }
            self.perform(ask(&self.mind, ticket, self.context.loop.wallTime))
        }
        guard isPatient, held[id] != nil || mind.isEnding(id) else { return begin() }
        let deadline = context.loop.now + Self.markerPatience
        held[id, default: []].append(HeldRequest(deadline: deadline, begin: begin))
        context.loop.arm(at: deadline) { [weak self] in self?.goOn(id) }
    }

    /// Resumes the held requests for `id` if its transaction has completed or their wait has timed out.
    private func goOn(_ id: Identifier) {
        while desk.isActive, let next = held[id]?.first {
            guard !mind.isEnding(id) || next.deadline <= context.loop.now else { return }
            held[id]?.removeFirst()
            next.begin()
        }
        held[id] = nil
    }

    /// Calls `body` once all writes to `id` are committed.
    package func whenCommitted(_ id: Identifier, _ body: @escaping (ErrorCode) -> Void) {
        desk.commits.whenCommitted(id, body)
    }

    /// Handles a request that may need a new producer ID. If it does, allocates one and calls `ask` again with it.
    package func handle(
        _ id: Identifier, fresh: ProducerID? = nil,
        _ answer: @escaping @Sendable (TransactionReply) -> Void,
        _ ask:
            @escaping @Sendable (inout TransactionShard, ProducerID?, Ticket, Timestamp) ->
            [TransactionEffect]
    ) {
        handle(id) { [weak self] reply in
            guard case .needsProducerID = reply else {
                answer(reply)
                return
            }
            self?.takeProducerID(answer) { coordinator, fresh in
                coordinator.handle(id, fresh: fresh, answer, ask)
            }
        } _: { mind, ticket, time in
            ask(&mind, fresh, ticket, time)
        }
    }

    private func takeProducerID(
        _ answer: @escaping @Sendable (TransactionReply) -> Void,
        _ body: @escaping @Sendable (TransactionCoordinator, ProducerID) -> Void
    ) {
        let home = LoopBound(self, on: context.loop)
        context.controlPlane?.run { cluster in
            cluster.allocateProducerID { error, id in
                home.run { coordinator in
                    if let refusal = error == .none ? coordinator.refusal : error {
                        answer(.error(refusal))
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
            case .reply(let ticket, let reply): tell(ticket, reply)
            case .write(let changes, let answer): write(changes, answer)
            case .mark(let order): coordinatorManager.transactions.markers.send(order, for: self)
            }
        }
        desk.arm(at: mind.nextDeadline) { [weak self] in
            guard let self, self.desk.isActive else { return }
            self.perform(
                self.mind.timePassed(now: self.context.loop.now, time: self.context.loop.wallTime))
        }
    }

    /// Responds from memory. If another coordinator has taken over and begun a new transaction, a "committed" response
    /// could refer to the previous one. Without a lease, this method therefore rewrites the state first, which a
    /// replaced coordinator cannot commit. Transactions thus keep working without a controller.
    private func tell(_ ticket: Ticket, _ reply: TransactionReply) {
        guard !isTrusted else { return desk.deliver(ticket, reply) }
        if let id = desk.subject(of: ticket), let write = mind.confirm(id, ticket, reply) {
            return perform([write])
        }
        whenTrusted { [weak self] error in
            error == .none
                ? self?.desk.deliver(ticket, reply)
                : self?.desk.answer(ticket, reply, unless: error)
        }
    }

    private func write(_ changes: [TransactionChange], _ answer: TransactionAnswer?) {
        switch append(changes) {
        case .success(let required):
            mind.appended(changes)
            for change in changes {
                desk.commits.wrote(change.id, upTo: required)
                guard held[change.id] != nil, !mind.isEnding(change.id) else { continue }
                context.loop.atEndOfTurn { [weak self] in self?.goOn(change.id) }
            }
            if let answer {
                desk.commits.wait(for: required) { [weak self] error in
                    self?.desk.answer(answer.ticket, answer.reply, unless: error)
                }
            }
            guard changes.contains(where: \.isDecision) else { return }
            desk.commits.wait(for: required, isPatient: true) { [weak self] error in
                guard error == .none, let self else { return }
                self.perform(self.mind.committed(changes, time: self.context.loop.wallTime))
            }
        case .failure(let error):
            context.node.log.write(
                .warn, "transactionWriteFailed", peer: "\(key.partition)",
                ["id": changes[0].id, "cause": error.code.name])
            mind.failed(changes, now: context.loop.now)
            if let answer { desk.answer(answer.ticket, answer.reply, unless: error.code) }
        }
    }

    private func append(_ changes: [TransactionChange]) -> Result<Offset, CoordinatorError> {
        desk.log.append(changes, by: nil) { (change) throws(EncodeError) in
            try change.record.framed(version: change.recordVersion)
        }
    }

    /// Reports that `partitions` have written the marker of `order` or have been deleted.
    func marked(_ order: MarkerOrder, in partitions: [TopicPartition]) {
        guard desk.isActive else { return }
        perform(mind.marked(order, in: partitions, time: context.loop.wallTime))
    }
}
