internal import Bytes
internal import Configuration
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

/// The group coordinator for one partition of `__consumer_offsets` during one leader epoch. It drives the
/// `GroupCoordinatorShard` state machine and executes its effects. Confined to the partition's loop.
package final class GroupCoordinator: Coordinator {
    let key: PartitionKey
    package unowned let coordinatorManager: CoordinatorManager
    package let context: ShardContext
    private let runtime: CoordinatorRuntime<GroupReply>
    package private(set) var stateMachine: GroupCoordinatorShard
    let streamsTopics: StreamsTopicCreator
    var subscribers = RegexSubscriberPrincipals()
    /// The rebalances that are waiting for this coordinator to act, and not for a group member. Each value is the time
    /// at which `checkWaitingGroups` first saw that the rebalance was waiting.
    var waitStarts: [CoordinatorWait: Instant] = [:]
    /// True while the start offsets of share groups are being copied to a topic that was undeleted under another name.
    var isCopyingShareOffsets = false

    init(_ partition: Partition, epoch: LeaderEpoch, coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        context = coordinatorManager.context
        key = partition.key
        streamsTopics = StreamsTopicCreator(context: coordinatorManager.context)
        runtime = CoordinatorRuntime(
            partition, epoch: epoch,
            writeTimeout: coordinatorManager.context.brokerSettings.duration(
                "offsets.commit.timeout.ms")
        ) { .error($0) }
        stateMachine = GroupCoordinatorShard(
            settings: GroupSettings(coordinatorManager.context.brokerSettings),
            seed: coordinatorManager.context.node.world.entropy.next())
    }

    var log: CoordinatorLog { runtime.log }
    var epoch: LeaderEpoch { log.epoch }
    package var rejection: ErrorCode? { runtime.rejection }
    package func whenLoaded(_ body: @escaping (ErrorCode?) -> Void) { runtime.whenLoaded(body) }

    var isLoading: Bool { runtime.isLoading }

    // MARK: Lifecycle

    /// Loads the partition's log and then starts to serve requests.
    package func load() {
        runtime.load { [weak self] (entry) throws(DecodeError) in
            switch entry {
            case .record(let record, let transaction):
                guard let key = record.key,
                    let read = try GroupRecord(key: key, value: record.value)
                else { return }
                self?.stateMachine.load(read, in: transaction)
            case .end(let producer, let isCommit):
                self?.stateMachine.transactionEnded(producer, isCommit: isCommit)
            }
        } failed: { [coordinatorManager, key] error in
            coordinatorManager.context.node.log.error(
                "groupLoadFailed", ["partition": key.partition, "cause": "\(error)"])
        } serve: { [weak self] bytes, took in
            self?.activate(bytes, took)
        }
    }

    private func activate(_ bytes: Int, _ took: Duration) {
        coordinatorManager.groupMetrics.recordLoadTime(took: took)
        let counts = stateMachine.groupCounts
        context.logSummarized(
            "groupsLoaded", partition: "\(InternalTopics.offsets)-\(key.partition)",
            totals: [
                "groups": counts.groupCount, "offsets": counts.offsets, "bytes": bytes,
                "loadTimeMs": Int(took.inMilliseconds),
            ])
        stateMachine.image = context.image
        perform(stateMachine.loaded(now: context.loop.now, time: context.loop.wallTime))
        updateRetainedOffsets()
        metadataChanged(context.image, topics: nil)
    }

    /// Retains the offsets of deleted topics, and restores the offsets of undeleted topics.
    ///
    /// - Parameters:
    ///   - changed: The deleted topics whose state the latest metadata update has changed, or nil for all topics.
    ///   - deleted: The IDs of the topics that the latest metadata update has deleted, by name.
    func updateRetainedOffsets(changed: [TopicID]? = nil, deleted: [Identifier: TopicID] = [:]) {
        let image = context.image
        handle { stateMachine, now, time in
            stateMachine.retainOffsets(
                ofDeletedTopicsIn: image, changed: changed, deleted: deleted, now: now, time: time)
        }
        handle { stateMachine, now, time in
            stateMachine.restoreOffsets(in: image, now: now, time: time)
        }
        updateRetainedShareOffsets(changed: changed)
    }

    /// Fails all pending requests with NOT_COORDINATOR after leadership is lost.
    func close() { runtime.close() }

    /// Applies changed broker configs.
    func settingsChanged(_ settings: GroupSettings) { stateMachine.settings = settings }

    /// Handles a metadata change that can affect assignments. `topics` lists the changed topics; nil means all topics.
    func metadataChanged(_ image: MetadataImage, topics: [Identifier]?) {
        guard runtime.isActive, topics?.isEmpty != true else {
            stateMachine.image = image
            return
        }
        perform(
            stateMachine.metadataChanged(
                image, topics: topics, now: context.loop.now, time: context.loop.wallTime))
    }

    // MARK: Requests

    /// Calls `body` once the transaction coordinator confirms that this offsets partition is part of the transaction
    /// (KIP-890), or with the error.
    package func verifyTransaction(
        _ verification: TransactionVerificationRequest, _ body: @escaping (ErrorCode) -> Void
    ) {
        guard let partition = coordinatorManager.replicaManager.partitions[key] else {
            body(.notCoordinator)
            return
        }
        let isHeld = coordinatorManager.replicaManager.transactionVerifier.hold(
            verification, for: partition
        ) {
            [weak self] error in
            body(error == .none ? self?.rejection ?? ErrorCode.none : error)
        }
        if !isHeld { body(.none) }
    }

    /// Passes a request to the coordinator's state machine by calling `operation` with a `RequestTicket` that
    /// identifies the request. `respond` receives the state machine's reply.
    package func handle(
        _ group: Identifier, _ respond: @escaping (GroupReply) -> Void,
        _ operation: (inout GroupCoordinatorShard, RequestTicket, Instant, Timestamp) ->
            [GroupEffect]
    ) {
        guard let ticket = runtime.register(group, respond) else { return }
        perform(operation(&stateMachine, ticket, context.loop.now, context.loop.wallTime))
    }

    /// Passes an event that needs no response to the state machine.
    func handle(_ event: (inout GroupCoordinatorShard, Instant, Timestamp) -> [GroupEffect]) {
        guard runtime.isActive else { return }
        perform(event(&stateMachine, context.loop.now, context.loop.wallTime))
    }

    /// Returns the task that computes the group's target assignment, or nil if none is needed.
    func takeAssignmentTask(of group: Identifier) -> TargetAssignmentTask? {
        guard runtime.isActive else { return nil }
        return stateMachine.beginTargetTask(of: group)
    }

    func handleRejectedAssignmentTask(_ task: TargetAssignmentTask) {
        context.node.log.write(
            .warn, "assignmentTaskRejected", peer: "\(key.partition)", ["group": task.group])
        stateMachine.cancelTargetTask(task)
    }

    /// Calls `body` once all writes to `group` (to all groups if nil) are committed, or with an error after a timeout
    /// or the loss of leadership.
    package func whenCommitted(_ group: Identifier?, _ body: @escaping (ErrorCode) -> Void) {
        runtime.commits.whenCommitted(group, body)
    }

    // MARK: Effects

    private func perform(_ effects: consuming [GroupEffect]) {
        // Moving the effects out of the array is cheaper than iterating, which copies each effect.
        effects.reverse()
        while let effect = effects.popLast() {
            switch effect {
            case .reply(let ticket, let reply): runtime.completeWhenCommitted(ticket, reply)
            case .write(let records, let producer, let then): write(records, by: producer, then)
            case .resolve(let group): scheduleRegexResolution(group)
            case .computeTarget(let group): scheduleTargetAssignment(group)
            case .changeShareState(let task): changeShareState(task)
            case .rebalanced(let group, let rebalance): report(group, rebalance)
            case .warmupIsSlow(let group, let warmup): report(group, warmup)
            }
        }
        runtime.arm(at: stateMachine.nextDeadline, for: self) { coordinator in
            coordinator.handle { stateMachine, now, time in
                stateMachine.timePassed(now: now, time: time)
            }
        }
    }

    private func write(
        _ records: [GroupRecord], by producer: TransactionalOffsetProducer?,
        _ then: GroupWriteCompletion
    ) {
        guard !records.isEmpty else {
            preconditionFailure("a write must contain records")
        }
        switch append(records, by: producer) {
        case .success(let required):
            stateMachine.appended(records, by: producer)
            coordinatorManager.groupMetrics.recordWrite(records)
            runtime.commits.recordWrite(records[0].groupID, upTo: required)
            runtime.commits.wait(for: required) { [weak self] error in
                self?.completeWrite(then, error)
            }
        case .failure(let error):
            context.node.log.write(
                .warn, "groupWriteFailed", peer: "\(key.partition)",
                ["group": records[0].groupID, "cause": error.code.name])
            completeWrite(then, error.code)
        }
    }

    /// Reports to the state machine that a write was committed or has failed.
    private func completeWrite(_ write: GroupWriteCompletion, _ error: ErrorCode) {
        guard runtime.isActive else { return }
        let (now, time) = (context.loop.now, context.loop.wallTime)
        perform(
            error == .none
                ? stateMachine.committed(write, now: now, time: time)
                : stateMachine.failed(write, error, now: now, time: time))
    }

    private func append(
        _ records: [GroupRecord], by producer: TransactionalOffsetProducer?
    ) -> Result<Offset, CoordinatorError> {
        let isFlexible = context.image.metadataVersion.hasExtensibleCoordinatorRecords
        return log.append(records, by: producer) { (record) throws(EncodeError) in
            try record.framed(isFlexible: isFlexible)
        }
    }

    /// Applies an appended transaction marker. Reads of the affected groups wait until the marker is committed.
    package func transactionEnded(_ end: TransactionMarkerWrite, requiredOffset: Offset) {
        let groups = stateMachine.transactionEnded(end.producerID, isCommit: end.marker.isCommit)
        for group in groups { runtime.commits.recordWrite(group, upTo: requiredOffset) }
    }

    private func report(_ group: Identifier, _ rebalance: RebalanceSummary) {
        coordinatorManager.groupMetrics.recordRebalance()
        context.node.log.info(
            "groupRebalanced",
            [
                "group": group, "generation": rebalance.generation,
                "members": rebalance.members, "cause": rebalance.cause.text,
                "member": rebalance.member, "took": rebalance.duration,
                "waitedFor": rebalance.waitedFor, "timedOut": rebalance.hasTimedOut,
            ])
    }

    private func report(_ group: Identifier, _ warmup: SlowWarmup) {
        context.node.log.write(
            .warn, "warmupTaskNotCaughtUp",
            [
                "group": group, "member": warmup.member,
                "task": "\(warmup.task.subtopology)_\(warmup.task.partition)",
                "lag": warmup.lag.map { "\($0)" } ?? "unknown",
            ])
    }

    /// Completes the requests whose writes are now committed. Called when the partition's high watermark advances.
    package func highWatermarkMoved() { runtime.commits.highWatermarkMoved() }
}
