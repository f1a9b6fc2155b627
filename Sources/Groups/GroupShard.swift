internal import Coordination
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
public struct GroupShard: Sendable {
    /// The maximum number of groups in one shard. It is far above normal use, and stops clients from exhausting memory
    /// with arbitrary group IDs.
    public var groupsMax = 200_000

    public var settings: GroupSettings
    var classic: [Identifier: ClassicGroup] = [:]
    var consumers = ConsumerGroups()
    var shares = ShareGroups()
    var streams = StreamsGroups()
    /// The latest metadata image that the driver provided. Subscriptions are resolved against it.
    public var image = MetadataImage()
    var offsets = OffsetTable()
    private var histories: [Identifier: RebalanceHistory] = [:]
    var random: PRNG
    private var deadlines = DeadlineQueue<GroupTimer>()

    public init(settings: GroupSettings, seed: UInt64) {
        self.settings = settings
        random = PRNG(seed: seed)
    }

    // MARK: Loading and replay

    /// Replays a record while the partition loads. `transaction` is the producer ID if the record is transactional.
    public mutating func load(_ record: GroupRecord, in transaction: ProducerID? = nil) {
        switch record {
        case .classicGroup(let key, let value):
            classic[key.group] = value.map { ClassicGroup(key, $0) }
        default: replay(record, in: transaction)
        }
    }

    /// Replays records that the driver has just appended for a write effect.
    public mutating func appended(
        _ records: [GroupRecord], by producer: OffsetProducer? = nil
    ) {
        for record in records { replay(record, in: producer?.id) }
        guard let group = records.last?.groupID, histories[group] != nil else { return }
        if classic[group] == nil, !consumers.has(group), !shares.has(group), !streams.has(group) {
            histories[group] = nil
        }
    }

    /// Returns the most recent rebalances of a group, oldest first.
    public func history(of group: Identifier) -> [Rebalance] { histories[group]?.rebalances ?? [] }

    private mutating func replay(_ record: GroupRecord, in transaction: ProducerID?) {
        switch record {
        case .offset(let key, let value):
            offsets.replay(key, value, in: transaction)
        case .classicGroup(let key, let value):
            // An in-memory classic group is newer than its record, so replay only deletes a group or creates one that
            // was downgraded from a consumer group.
            if value == nil || classic[key.group] == nil {
                classic[key.group] = value.map { ClassicGroup(key, $0) }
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

    /// Finishes loading: starts member sessions and the timers for offset expiration and regex refresh.
    public mutating func loaded(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            for id in shard.classic.keys.sorted() { shard.classic[id]?.loaded(&turn) }
            shard.consumersLoaded(&turn)
            shard.sharesLoaded(&turn)
            shard.streamsLoaded(&turn)
            turn.wake(.expiry, at: turn.now + turn.settings.expiryInterval)
            turn.wake(.patterns, at: turn.now + turn.settings.consumer.patternInterval)
        }
    }

    // MARK: Write completion

    /// Runs the follow-up action of a write that has been committed.
    public mutating func committed(
        _ write: GroupWrite, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            switch write {
            case .nothing: break
            case .reply(let ticket, let reply): turn.reply(ticket, reply)
            case .replies(let answers):
                for answer in answers { turn.reply(answer.ticket, answer.reply) }
            case .assignment(let group, let generation):
                shard.classic[group]?.assignmentStored(generation: generation, &turn)
            case .downgraded(let group): shard.classic[group]?.loaded(&turn)
            case .shareStates(let task): turn.changeStates(task)
            }
        }
    }

    /// Handles a write that could not be appended, or whose commit outcome is unknown.
    public mutating func failed(
        _ write: GroupWrite, _ error: ErrorCode, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            switch write {
            case .nothing: break
            case .reply(let ticket, _): turn.reply(ticket, .error(error))
            case .replies(let answers):
                for answer in answers { turn.reply(answer.ticket, .error(error)) }
            case .assignment(let group, let generation):
                shard.classic[group]?.assignmentFailed(
                    generation: generation, error, &turn)
            case .downgraded(let group): shard.classic[group]?.loaded(&turn)
            case .shareStates(let task): shard.statesNotWritten(task, error, &turn)
            }
        }
    }

    // MARK: Timers

    /// The time at which the driver must next call `timePassed`, or nil if no timer is set.
    public var nextDeadline: Instant? { deadlines.next }

    /// Fires expired timers, stopping after the first one that writes records. The remaining timers stay due and fire
    /// in the next call, because they must see the state after those records are appended.
    public mutating func timePassed(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            while !turn.hasWritten, let due = shard.deadlines.next,
                let subject = shard.deadlines.pop(at: turn.now)
            {
                shard.woken(subject, at: due, &turn)
            }
        }
    }

    private mutating func woken(_ subject: GroupTimer, at due: Instant, _ turn: inout Turn) {
        switch subject {
        case .join(let group): classic[group]?.joinTimedOut(&turn)
        case .sync(let group): classic[group]?.syncTimedOut(&turn)
        case .session(let group, let member):
            classic[group]?.sessionTimedOut(member, at: due, &turn)
        case .pending(let group, let member):
            classic[group]?.pendingTimedOut(member, &turn)
            forgetIfUnused(group)
        case .consumerSession(let group, let member):
            consumerSessionTimedOut(group, member, at: due, &turn)
        case .consumerTask(let group, let member):
            consumerTaskTimedOut(group, member, &turn)
        case .consumerTarget(let group): consumerTargetDue(group, &turn)
        case .shareSession(let group, let member):
            shareSessionTimedOut(group, member, at: due, &turn)
        case .shareTarget(let group): shareTargetDue(group, &turn)
        case .streamsSession(let group, let member):
            streamsSessionTimedOut(group, member, at: due, &turn)
        case .streamsTask(let group, let member): streamsTaskTimedOut(group, member, &turn)
        case .streamsTarget(let group): streamsTargetDue(group, &turn)
        case .patterns:
            resolveAll(&turn)
            turn.wake(.patterns, at: turn.now + turn.settings.consumer.patternInterval)
        case .expiry:
            expireOffsets(&turn)
            turn.wake(.expiry, at: turn.now + turn.settings.expiryInterval)
        }
    }

    /// Runs `body` with a new `Turn`, stores its timers and completed rebalances, and returns its effects.
    mutating func handle(
        _ now: Instant, _ time: Timestamp, _ body: (inout GroupShard, inout Turn) -> Void
    ) -> [GroupEffect] {
        var turn = Turn(now: now, time: time, settings: settings, random: random)
        body(&self, &turn)
        random = turn.random
        for (due, subject) in turn.timers { deadlines.add(subject, at: due) }
        for case .rebalanced(let group, let rebalance) in turn.effects {
            histories[group, default: RebalanceHistory()].add(rebalance)
        }
        return turn.effects
    }
}
