internal import Configuration
internal import Bytes
internal import Coordination
internal import Groups
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Records
internal import Telemetry
internal import Wire

/// The household of one shard of groups: performs what `GroupShard` decides, for one leadership of a partition of
/// `__consumer_offsets`. Lives on the partition's loop.
final class GroupCoordinator: Coordinator {
    let key: PartitionKey
    unowned let shard: Shard
    private let desk: CoordinatorDesk<GroupReply>
    private(set) var mind: GroupShard
    let streamsTopics: StreamsTopicMaker
    var subscribers = PatternSubscribers()

    init(_ partition: Partition, epoch: LeaderEpoch, shard: Shard) {
        self.shard = shard
        key = partition.key
        streamsTopics = StreamsTopicMaker(shard: shard)
        desk = CoordinatorDesk(
            partition, epoch: epoch,
            patience: shard.brokerSettings.duration("offsets.commit.timeout.ms")
        ) { .error($0) }
        mind = GroupShard(
            settings: GroupSettings(shard.brokerSettings), seed: shard.node.world.entropy.next())
    }

    var log: CoordinatorLog { desk.log }
    var epoch: LeaderEpoch { log.epoch }
    var refusal: ErrorCode? { desk.refusal }
    func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { desk.whenLoaded(body) }

    var isLoading: Bool { desk.isLoading }

    // MARK: Life

    /// Reads the partition, and then serves.
    func load() {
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
        } failed: { [shard, key] error in
            shard.node.log.error(
                "groupsNotLoaded", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.serve(bytes, took)
        }
    }

    private func serve(_ bytes: Int, _ took: Duration) {
        shard.groupMetrics.loaded(took: took)
        let census = mind.census
        shard.node.log.info(
            "groupsLoaded",
            [
                "partition": key.partition, "epoch": epoch.rawValue,
                "groups": census.groupCount, "offsets": census.offsets, "bytes": bytes,
                "took": took,
            ])
        mind.image = shard.image
        perform(mind.loaded(now: shard.loop.now, time: shard.loop.wallTime))
        metadataChanged(shard.image, topics: nil)
    }

    /// The leadership is over: whoever waits must ask the next coordinator.
    func close() { desk.close() }

    /// The broker's settings changed.
    func settingsChanged(_ settings: GroupSettings) { mind.settings = settings }

    /// The metadata has changed, in a way that consumers may see: the named topics, or any of them (nil).
    func metadataChanged(_ image: MetadataImage, topics: [Identifier]?) {
        guard desk.isActive, topics?.isEmpty != true else {
            mind.image = image
            return
        }
        perform(
            mind.metadataChanged(
                image, topics: topics, now: shard.loop.now, time: shard.loop.wallTime))
    }

    // MARK: Requests

    /// Runs `body` when the coordinator of a transaction knows that offsets of this partition are a part of it, or with
    /// what is wrong.
    func enlisted(_ wish: EnlistingWish, _ body: @escaping (ErrorCode) -> Void) {
        guard let partition = shard.partitions[key] else {
            body(.notCoordinator)
            return
        }
        let isHeld = shard.transactions.enlistments.hold(wish, for: partition) {
            [weak self] error in
            body(error == .none ? self?.refusal ?? ErrorCode.none : error)
        }
        if !isHeld { body(.none) }
    }

    /// Asks the mind: `ask` gets the name under which `answer` waits.
    func handle(
        _ group: Identifier, _ answer: @escaping (GroupReply) -> Void,
        _ ask: (inout GroupShard, Ticket, Instant, Timestamp) -> [GroupEffect]
    ) {
        guard let ticket = desk.take(group, answer) else { return }
        perform(ask(&mind, ticket, shard.loop.now, shard.loop.wallTime))
    }

    /// Has the mind handle something that nobody waits for.
    func handle(_ event: (inout GroupShard, Instant, Timestamp) -> [GroupEffect]) {
        guard desk.isActive else { return }
        perform(event(&mind, shard.loop.now, shard.loop.wallTime))
    }

    /// What it takes to make the target of `group`, if it is to be made.
    func takeTarget(of group: Identifier) -> TargetTask? {
        guard desk.isActive else { return nil }
        return mind.beginTarget(of: group)
    }

    func targetRefused(_ task: TargetTask) {
        shard.node.log.write(
            .warn, "groupTargetRefused", peer: "\(key.partition)", ["group": task.group])
        mind.targetRefused(task)
    }

    /// Runs `body` once everything that is known of `group` is committed (nil: of all groups), with an error if
    /// that is not to be.
    func whenCommitted(_ group: Identifier?, _ body: @escaping (ErrorCode) -> Void) {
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
            preconditionFailure("a write has records")
        }
        switch append(records, by: producer) {
        case .success(let required):
            mind.appended(records, by: producer)
            shard.groupMetrics.wrote(records)
            desk.commits.wrote(records[0].groupID, upTo: required)
            desk.commits.wait(for: required) { [weak self] error in self?.settled(then, error) }
        case .failure(let error):
            shard.node.log.write(
                .warn, "groupNotWritten", peer: "\(key.partition)",
                ["group": records[0].groupID, "cause": error.code.name])
            settled(then, error.code)
        }
    }

    /// What became of a write.
    private func settled(_ write: GroupWrite, _ error: ErrorCode) {
        guard desk.isActive else { return }
        let (now, time) = (shard.loop.now, shard.loop.wallTime)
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

    /// The end of a transaction is in the log; what is known of its groups now waits until it is committed.
    func transactionEnded(_ end: TransactionEnd, requiredOffset: Offset) {
        let groups = mind.transactionEnded(end.producerID, isCommit: end.marker.isCommit)
        for group in groups { desk.commits.wrote(group, upTo: requiredOffset) }
    }

    private func report(_ group: Identifier, _ rebalance: Rebalance) {
        shard.groupMetrics.rebalanced()
        shard.node.log.info(
            "groupRebalanced",
            [
                "group": group, "generation": rebalance.generation,
                "members": rebalance.members, "cause": rebalance.cause.text,
                "member": rebalance.member, "took": rebalance.took,
                "waitedFor": rebalance.waitedFor, "timedOut": rebalance.hasTimedOut,
            ])
    }

    /// Called by the partition.
    func highWatermarkMoved() { desk.commits.highWatermarkMoved() }
}
