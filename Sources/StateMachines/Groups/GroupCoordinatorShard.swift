public import InternalRecords
public import Metadata
public import Model

/// The state machine for the groups and committed offsets of one `__consumer_offsets` partition. Kafka's class
/// has the same name.
///
/// Each event has a method that returns the effects to perform, in order. The shard never reads a clock or blocks. The
/// driver passes `now` with each event and calls `timePassed` at `nextDeadline`.
///
/// Offsets and consumer groups change only by replay: the driver appends a write's records and passes them to
/// `appended` before it handles another event. Classic groups change directly in memory (see `ClassicGroup`), so their
/// records are replayed only to load, create or delete a group.
public struct GroupCoordinatorShard: Sendable {
    /// The maximum number of groups in one shard. It is far above normal use, and stops clients from exhausting memory
    /// with arbitrary group IDs.
    public var groupsMax = 200_000

    public var settings: GroupSettings
    var classic: [Identifier: ClassicGroup] = [:]
    private(set) var classicCensus = GroupCensus()
    var consumers = ConsumerGroups()
    var shares = ShareGroups()
    var streams = StreamsGroups()
    /// The latest metadata image that the driver provided. Subscriptions are resolved against it.
    public var image = MetadataImage()
    var offsets = OffsetTable()
    /// The simple groups that have no offsets. A simple group is created by an offset commit and never had a member. As
    /// in Kafka, it exists until it is deleted or an expiration check finds it without offsets.
    var emptySimpleGroups: Set<Identifier> = []
    /// The simple groups that a failed offset commit has created since the latest write. Kafka's reads see the state
    /// at the latest write, so these groups are neither listed nor described.
    var unlistedGroups: Set<Identifier> = []
    /// The committed offsets of deleted topics that can still be undeleted.
    var retainedOffsets = RetainedOffsetTable()
    /// True if a write that retains or restores the committed offsets of a deleted topic has failed, and the
    /// coordinator has scheduled a retry of that write.
    var isRetryOfRetainedOffsetsScheduled = false
    private var histories: [Identifier: RebalanceHistory] = [:]
    var random: PRNG
    private var deadlines = DeadlineQueue<GroupTimer>()

    public init(settings: GroupSettings, seed: UInt64) {
        self.settings = settings
        random = PRNG(seed: seed)
    }

    // MARK: Loading and replay

    /// Replays one record while the coordinator loads its partition. `transaction` is the producer ID if the record is
    /// transactional.
    public mutating func load(_ record: GroupRecord, in transaction: ProducerID? = nil) {
        switch record {
        case .classicGroup(let key, let value):
            classic[key.group] = value.map { ClassicGroup(key, $0) }
            recountClassicGroup(key.group)
            emptySimpleGroups.remove(key.group)
        default: replay(record, in: transaction)
        }
    }

    /// Updates the coordinator's state with records that were just appended to `__consumer_offsets`.
    public mutating func appended(
        _ records: [GroupRecord], by producer: TransactionalOffsetProducer? = nil
    ) {
        unlistedGroups = []
        for record in records { replay(record, in: producer?.id) }
        guard let group = records.last?.groupID, histories[group] != nil else { return }
        if classic[group] == nil, !consumers.has(group), !shares.has(group), !streams.has(group) {
            histories[group] = nil
        }
    }

    /// Returns the most recent rebalances of a group, oldest first.
    public func history(of group: Identifier) -> [RebalanceSummary] {
        histories[group]?.rebalances ?? []
    }

    /// Returns the rebalance that a classic, consumer or streams group is in, or nil if there is none.
    public func currentRebalance(of group: Identifier) -> RebalanceProgress? {
        classic[group]?.rebalanceProgress ?? consumers.open.progress(of: group)
            ?? streams.open.progress(of: group)
    }

    private mutating func replay(_ record: GroupRecord, in transaction: ProducerID?) {
        if !emptySimpleGroups.isEmpty { emptySimpleGroups.remove(record.groupID) }
        switch record {
        case .offset(let key, let value):
            offsets.replay(key, value, in: transaction)
            if value == nil { keepSimpleGroup(key.group) }
        case .retainedOffset(let key, let value): retainedOffsets.replay(key, value)
        case .classicGroup(let key, let value):
            // An in-memory classic group is newer than its record, so replay only deletes a group or creates one that
            // was downgraded from a consumer group.
            if value == nil || classic[key.group] == nil {
                classic[key.group] = value.map { ClassicGroup(key, $0) }
                recountClassicGroup(key.group)
            }
        case .consumerTopics:
            break
        case .consumerGroup, .consumerMember, .consumerTarget, .consumerTargetMember,
            .consumerCurrent, .consumerPattern:
            consumers.replay(record)
        case .share(let record): shares.replay(record)
        case .streams(let record): streams.replay(record)
        }
    }

    private mutating func recountClassicGroup(_ id: Identifier) {
        let phase = classic[id]?.phase
        classicCensus.update(id, state: phase?.name, isAssigning: phase?.isPreparing == true)
    }

    /// Finishes loading: starts member sessions and the timers for offset expiration and regex refresh.
    public mutating func loaded(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, context in
            for id in shard.classic.keys.sorted() { shard.classic[id]?.loaded(&context) }
            shard.consumersLoaded(&context)
            shard.sharesLoaded(&context)
            shard.streamsLoaded(&context)
            context.setTimer(.expiry, at: context.now + context.settings.expiryInterval)
            context.setTimer(
                .patterns, at: context.now + context.settings.consumer.regexRefreshInterval)
        }
    }

    // MARK: Write completion

    /// Runs the completion action of a committed write, such as sending its response.
    public mutating func committed(
        _ write: GroupWriteCompletion, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            switch write {
            case .nothing, .retainedOffsets: break
            case .reply(let ticket, let reply): context.reply(ticket, reply)
            case .replies(let pendingReplies):
                for pending in pendingReplies { context.reply(pending.ticket, pending.reply) }
            case .assignment(let group, let generation):
                shard.classic[group]?.assignmentStored(generation: generation, &context)
            case .downgraded(let group, let pending):
                shard.classic[group]?.loaded(&context)
                if let pending { context.reply(pending.ticket, pending.reply) }
            case .shareStates(let task): context.changeShareState(task)
            }
        }
    }

    /// Handles a write that could not be appended, or whose commit outcome is unknown.
    public mutating func failed(
        _ write: GroupWriteCompletion, _ error: ErrorCode, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            switch write {
            case .nothing: break
            case .reply(let ticket, _): context.reply(ticket, .error(error))
            case .replies(let pendingReplies):
                for pending in pendingReplies { context.reply(pending.ticket, .error(error)) }
            case .assignment(let group, let generation):
                shard.classic[group]?.assignmentFailed(
                    generation: generation, error, &context)
            case .downgraded(let group, let pending):
                shard.classic[group]?.loaded(&context)
                if let pending { context.reply(pending.ticket, .error(error)) }
            case .shareStates(let task): shard.abandonShareStateTask(task, error, &context)
            case .retainedOffsets: shard.scheduleRetryOfRetainedOffsets(&context)
            }
        }
    }

    // MARK: Timers

    /// The time at which the next timer expires, or nil if none is set. The caller must call `timePassed` at that time.
    public var nextDeadline: Instant? { deadlines.next }

    /// Fires expired timers, stopping after the first one that writes records. The remaining timers stay due and fire
    /// in the next call, because they must see the state after those records are appended.
    public mutating func timePassed(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, context in
            while !context.hasWritten, let due = shard.deadlines.next,
                let subject = shard.deadlines.pop(at: context.now)
            {
                shard.handleTimer(subject, at: due, &context)
            }
        }
    }

    private mutating func handleTimer(
        _ subject: GroupTimer, at due: Instant, _ context: inout GroupEventContext
    ) {
        switch subject {
        case .join(let group): classic[group]?.joinTimedOut(&context)
        case .sync(let group): classic[group]?.syncTimedOut(&context)
        case .session(let group, let member):
            classic[group]?.sessionTimedOut(member, at: due, &context)
        case .pending(let group, let member):
            classic[group]?.pendingTimedOut(member, &context)
        case .consumerSession(let group, let member):
            consumerSessionTimedOut(group, member, at: due, &context)
        case .consumerRebalanceTimeout(let group, let member):
            consumerRebalanceTimedOut(group, member, &context)
        case .consumerTarget(let group): consumerTargetDue(group, &context)
        case .shareSession(let group, let member):
            shareSessionTimedOut(group, member, at: due, &context)
        case .shareTarget(let group): shareTargetDue(group, &context)
        case .streamsSession(let group, let member):
            streamsSessionTimedOut(group, member, at: due, &context)
        case .streamsRebalanceTimeout(let group, let member):
            streamsRebalanceTimedOut(group, member, &context)
        case .streamsTarget(let group): streamsTargetDue(group, &context)
        case .patterns:
            resolveAll(&context)
            context.setTimer(
                .patterns, at: context.now + context.settings.consumer.regexRefreshInterval)
        case .expiry:
            expireOffsets(&context)
            context.setTimer(.expiry, at: context.now + context.settings.expiryInterval)
        case .retainedOffsets: retryRetainedOffsets(&context)
        }
    }

    /// Runs `body` with a new `GroupEventContext`, stores its timers and completed rebalances, and returns its effects.
    mutating func handle(
        _ now: Instant, _ time: Timestamp,
        _ body: (inout GroupCoordinatorShard, inout GroupEventContext) -> Void
    ) -> [GroupEffect] {
        var context = GroupEventContext(now: now, time: time, settings: settings, random: random)
        body(&self, &context)
        random = context.random
        for id in context.changedClassicGroups { recountClassicGroup(id) }
        for (due, subject) in context.timers { deadlines.add(subject, at: due) }
        for case .rebalanced(let group, let rebalance) in context.effects {
            histories[group, default: RebalanceHistory()].add(rebalance)
        }
        return context.effects
    }
}
