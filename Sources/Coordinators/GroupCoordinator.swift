internal import Bytes
internal import Configuration
package import Coordination
package import Groups
internal import InternalRecords
internal import Metadata
package import Model
internal import Ports
internal import Records
package import Replicas
package import ServerCore
internal import Telemetry
internal import Wire

/// The group coordinator for one partition of `__consumer_offsets` during one leader epoch. It drives the `GroupShard`
/// state machine and executes its effects. Confined to the partition's loop.
package final class GroupCoordinator: Coordinator {
    let key: PartitionKey
    package unowned let coordinatorManager: CoordinatorManager
    package var context: ShardContext { coordinatorManager.context }
    private let desk: CoordinatorDesk<GroupReply>
    package private(set) var mind: GroupShard
    let streamsTopics: StreamsTopicMaker
    var subscribers = PatternSubscribers()

    init(_ partition: Partition, epoch: LeaderEpoch, coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        key = partition.key
        streamsTopics = StreamsTopicMaker(context: coordinatorManager.context)
        desk = CoordinatorDesk(
            partition, epoch: epoch,
            patience: coordinatorManager.context.brokerSettings.duration("offsets.commit.timeout.ms")
        ) { .error($0) }
        mind = GroupShard(
            settings: GroupSettings(coordinatorManager.context.brokerSettings), seed: coordinatorManager.context.node.world.entropy.next())
    }

    var log: CoordinatorLog { desk.log }
    var epoch: LeaderEpoch { log.epoch }
    package var refusal: ErrorCode? { desk.refusal }
    package func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { desk.whenLoaded(body) }

    var isLoading: Bool { desk.isLoading }

    // MARK: Lifecycle

    /// Loads the partition's log and then starts to serve requests.
    package func load() {
        desk.load { [weak self] (entry) throws(DecodeError) in
            switch entry {
            case .record(let record, let transaction):
                guard let key = record.key,
                    let read = try GroupRecord(key: key, value: record.value)
                else { return }
                self?.mind.load(read, in: transaction)
            case .end(let producer, let isCommit):
                self?.mind.transactionEnded(producer, isCommit: isCommit)
            }
        } failed: { [coordinatorManager, key] error in
            coordinatorManager.context.node.log.error(
                "groupLoadFailed", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.serve(bytes, took)
        }
    }

    private func serve(_ bytes: Int, _ took: Duration) {
        coordinatorManager.groupMetrics.loaded(took: took)
        let census = mind.census
        context.node.log.info(
            "groupsLoaded",
            [
                "partition": key.partition, "epoch": epoch.rawValue,
                "groups": census.groupCount, "offsets": census.offsets, "bytes": bytes,
                "took": took,
            ])
        mind.image = context.image
        perform(mind.loaded(now: context.loop.now, time: context.loop.wallTime))
        metadataChanged(context.image, topics: nil)
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() { desk.close() }

    /// Applies changed broker configs.
    func settingsChanged(_ settings: GroupSettings) { mind.settings = settings }

    /// Handles a metadata change that can affect assignments. `topics` lists the changed topics; nil means all topics.
    func metadataChanged(_ image: MetadataImage, topics: [Identifier]?) {
        guard desk.isActive, topics?.isEmpty != true else {
            mind.image = image
            return
        }
        perform(
            mind.metadataChanged(
                image, topics: topics, now: context.loop.now, time: context.loop.wallTime))
    }

    // MARK: Requests

    /// Calls `body` once the transaction coordinator confirms that this offsets partition is part of the transaction
    /// (KIP-890), or with the error.
    package func enlisted(_ wish: EnlistingWish, _ body: @escaping (ErrorCode) -> Void) {
        guard let partition = coordinatorManager.replicaManager.partitions[key] else {
            body(.notCoordinator)
            return
        }
        let isHeld = coordinatorManager.replicaManager.enlistments.hold(wish, for: partition) {
            [weak self] error in
            body(error == .none ? self?.refusal ?? ErrorCode.none : error)
        }
        if !isHeld { body(.none) }
    }

    /// Passes a request to the state machine. `ask` receives the ticket that identifies the `answer` callback.
    package func handle(
        _ group: Identifier, _ answer: @escaping (GroupReply) -> Void,
        _ ask: (inout GroupShard, Ticket, Instant, Timestamp) -> [GroupEffect]
    ) {
        guard let ticket = desk.take(group, answer) else { return }
        perform(ask(&mind, ticket, context.loop.now, context.loop.wallTime))
    }

    /// Passes an event that needs no response to the state machine.
    func handle(_ event: (inout GroupShard, Instant, Timestamp) -> [GroupEffect]) {
        guard desk.isActive else { return }
        perform(event(&mind, context.loop.now, context.loop.wallTime))
    }

    /// Returns the task that computes the group's target assignment, or nil if none is needed.
    func takeTarget(of group: Identifier) -> TargetTask? {
        guard desk.isActive else { return nil }
        return mind.beginTarget(of: group)
    }

    func targetRefused(_ task: TargetTask) {
        context.node.log.write(
            .warn, "assignmentTaskRejected", peer: "\(key.partition)", ["group": task.group])
        mind.targetRefused(task)
    }

    /// Calls `body` once all writes to `group` (to all groups if nil) are committed, or with an error after a timeout
    /// or the loss of leadership.
    package func whenCommitted(_ group: Identifier?, _ body: @escaping (ErrorCode) -> Void) {
        desk.commits.whenCommitted(group, body)
    }

    // MARK: Effects

    private func perform(_ effects: [GroupEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): desk.deliver(ticket, reply)
            case .write(let records, let producer, let then): write(records, by: producer, then)
            case .resolve(let group): resolve(group)
            case .makeTarget(let group): makeTarget(group)
            case .changeStates(let task): changeStates(task)
            case .rebalanced(let group, let rebalance): report(group, rebalance)
            }
        }
        desk.arm(at: mind.nextDeadline) { [weak self] in
            self?.handle { mind, now, time in mind.timePassed(now: now, time: time) }
        }
    }

    private func write(
        _ records: [GroupRecord], by producer: OffsetProducer?, _ then: GroupWrite
    ) {
        guard !records.isEmpty else {
            preconditionFailure("a write must contain records")
        }
        switch append(records, by: producer) {
        case .success(let required):
            mind.appended(records, by: producer)
            coordinatorManager.groupMetrics.wrote(records)
            desk.commits.wrote(records[0].groupID, upTo: required)
            desk.commits.wait(for: required) { [weak self] error in self?.settled(then, error) }
        case .failure(let error):
            context.node.log.write(
                .warn, "groupWriteFailed", peer: "\(key.partition)",
                ["group": records[0].groupID, "cause": error.code.name])
            settled(then, error.code)
        }
    }

    /// Reports to the state machine that a write was committed or has failed.
    private func settled(_ write: GroupWrite, _ error: ErrorCode) {
        guard desk.isActive else { return }
        let (now, time) = (context.loop.now, context.loop.wallTime)
        perform(
            error == .none
                ? mind.committed(write, now: now, time: time)
                : mind.failed(write, error, now: now, time: time))
    }

    private func append(
        _ records: [GroupRecord], by producer: OffsetProducer?
    ) -> Result<Offset, CoordinatorError> {
        log.append(records, by: producer) { (record) throws(EncodeError) in try record.framed() }
    }

    /// Applies an appended transaction marker. Reads of the affected groups wait until the marker is committed.
    package func transactionEnded(_ end: TransactionEnd, requiredOffset: Offset) {
        let groups = mind.transactionEnded(end.producerID, isCommit: end.marker.isCommit)
        for group in groups { desk.commits.wrote(group, upTo: requiredOffset) }
    }

    private func report(_ group: Identifier, _ rebalance: Rebalance) {
        coordinatorManager.groupMetrics.rebalanced()
        context.node.log.info(
            "groupRebalanced",
            [
                "group": group, "generation": rebalance.generation,
                "members": rebalance.members, "cause": rebalance.cause.text,
                "member": rebalance.member, "took": rebalance.took,
                "waitedFor": rebalance.waitedFor, "timedOut": rebalance.hasTimedOut,
            ])
    }

    /// Called by the partition.
    package func highWatermarkMoved() { desk.commits.highWatermarkMoved() }
}
