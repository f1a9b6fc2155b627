internal import Bytes
internal import Configuration
internal import Coordination
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Replicas
internal import ServerCore
internal import ShareState
internal import Telemetry
internal import Wire

/// The share coordinator for one partition of `__share_group_state` during one leader epoch. It drives the
/// `ShareStateShard` state machine and executes its effects. Confined to the partition's loop.
final class ShareStateCoordinator: Coordinator {
    let key: PartitionKey
    unowned let coordinatorManager: CoordinatorManager
    var context: ShardContext { coordinatorManager.context }
    private let desk: CoordinatorDesk<ShareStateReply>
    private(set) var mind: ShareStateShard

    init(_ partition: Partition, epoch: LeaderEpoch, coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        key = partition.key
        desk = CoordinatorDesk(
            partition, epoch: epoch,
            patience: coordinatorManager.context.brokerSettings.duration("share.coordinator.write.timeout.ms")
        ) { .refused($0) }
        mind = ShareStateShard(settings: ShareStateSettings(coordinatorManager.context.brokerSettings))
    }

    var isLoading: Bool { desk.isLoading }
    var refusal: ErrorCode? { desk.refusal }
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { desk.whenLoaded(body) }

    // MARK: Lifecycle

    /// Loads the partition's log and then starts to serve requests.
    func load() {
        desk.load { [weak self] (entry) throws(DecodeError) in
            guard case .record(let record, _) = entry, let key = record.key,
                let read = try ShareStateRecord(key: key, value: record.value)
            else { return }
            self?.mind.load(read, at: record.offset)
        } failed: { [coordinatorManager, key] error in
            coordinatorManager.context.node.log.error(
                "shareStateLoadFailed", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.serve(bytes, took)
        }
    }

    private func serve(_ bytes: Int, _ took: Duration) {
        coordinatorManager.shareState.metrics.loaded(took: took)
        context.node.log.info(
            "shareStateLoaded",
            [
                "partition": key.partition, "epoch": desk.log.epoch.rawValue,
                "sharePartitions": mind.count, "bytes": bytes, "took": took,
            ])
        mind.loaded(now: context.loop.now)
        perform([])
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() { desk.close() }

    /// Called by the partition.
    func highWatermarkMoved() { desk.commits.highWatermarkMoved() }

    /// Schedules the removal of the state of deleted partitions.
    func partitionsDeleted() {
        guard desk.isActive else { return }
        mind.partitionsDeleted(now: context.loop.now)
        perform([])
    }

    // MARK: Requests

    /// Passes a request to the state machine. `ask` receives the ticket that identifies the `answer` callback.
    func handle(
        _ key: ShareStateKey, _ answer: @escaping (ShareStateReply) -> Void,
        _ ask: (inout ShareStateShard, Ticket, Timestamp) -> [ShareStateEffect]
    ) {
        guard let ticket = desk.take(key.coordinatorKey, answer) else { return }
        perform(ask(&mind, ticket, context.loop.wallTime))
    }

    /// Returns true if this broker's metadata contains `partition`.
    func exists(_ partition: PartitionKey) -> Bool {
        context.image.partition(partition) != nil
    }

    // MARK: Effects

    private func perform(_ effects: [ShareStateEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): tell(ticket, reply)
            case .write(let changes, let answer): write(changes, answer)
            case .prune(let offset): prune(below: offset)
            }
        }
        desk.arm(at: mind.nextDeadline) { [weak self] in
            guard let self, self.desk.isActive else { return }
            let (now, time) = (self.context.loop.now, self.context.loop.wallTime)
            self.perform(self.mind.timePassed(now: now, time: time, exists: self.exists))
        }
    }

    /// Responds from memory. This requires the lease, because another broker may have become the coordinator.
    private func tell(_ ticket: Ticket, _ reply: ShareStateReply) {
        guard !isTrusted else { return desk.deliver(ticket, reply) }
        whenTrusted { [weak self] error in
            error == .none
                ? self?.desk.deliver(ticket, reply)
                : self?.desk.answer(ticket, reply, unless: error)
        }
    }

    private func write(_ changes: [ShareStateChange], _ answer: ShareStateAnswer?) {
        switch append(changes) {
        case .success(let end):
            mind.appended(changes, upTo: end)
            coordinatorManager.shareState.metrics.wrote(changes.count)
            for change in changes { desk.commits.wrote(change.key.coordinatorKey, upTo: end) }
            guard let answer else { return }
            let began = context.loop.now
            desk.commits.wait(for: end) { [weak self] error in
                guard let self else { return }
                let now = self.context.loop.now
                self.coordinatorManager.shareState.metrics.committed(after: now - began, at: now)
                self.desk.answer(answer.ticket, answer.reply, unless: error)
            }
        case .failure(let error):
            context.node.log.write(
                .warn, "shareStateWriteFailed", peer: "\(key.partition)",
                ["key": changes[0].key, "cause": error.code.name])
            if let answer { desk.answer(answer.ticket, answer.reply, unless: error.code) }
        }
    }

    private func append(_ changes: [ShareStateChange]) -> Result<Offset, CoordinatorError> {
        desk.log.append(changes, by: nil) { (change) throws(EncodeError) in
            try change.record.framed()
        }
    }

    /// Deletes the records below `offset`. Waits for all writes to commit first, because the records that supersede
    /// them may be uncommitted.
    private func prune(below offset: Offset) {
        desk.commits.whenCommitted(nil) { [weak self] error in
            guard let self, error == .none, self.desk.isActive else { return }
            let coordinatorManager = self.coordinatorManager
            // Ignore a failure, because the next prune deletes these records too.
            let operation = DeletionOperation(count: 1) { _ in }
            coordinatorManager.replicaManager.deleteRecords(
                [DeletionPart(index: 0, key: self.key, offset: offset)],
                until: coordinatorManager.context.loop.now + coordinatorManager.context.brokerSettings.duration("request.timeout.ms"),
                for: LoopBound(operation, on: coordinatorManager.context.loop))
        }
    }
}
