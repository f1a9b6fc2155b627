internal import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// The states that share coordinators keep of partitions for share groups (KIP-932): set up when a member wants to
/// read, altered and deleted by admin clients.
///
/// What is asked of share coordinators is written first, so that the next group coordinator knows what may be there.
extension GroupShard {
    /// What must be done before members can be given `topics`; nil if nothing must, or if it is being done.
    mutating func initialize(
        topics: [Identifier], of group: ShareGroup, _ turn: Turn
    ) -> (record: GroupRecord, task: ShareStateTask)? {
        let missing = group.partitionsWithoutState(of: topics, in: image)
            .subtracting(shares.beingChanged(for: group.id, at: turn.now))
        guard !missing.isEmpty else { return nil }
        let task = ShareStateTask(
            group: group.id, partitions: missing,
            change: .initialize(
                stateEpoch: group.epoch, startOffsets: group.states.startOffsets(of: missing)),
            purpose: .assignment, number: shares.number())
        shares.began(task, turn)
        var states = group.states
        states.begin(missing, image)
        return (.share(ShareRecords.states(group.id, states)), task)
    }

    /// Share coordinators have done what they could.
    ///
    /// - Parameter failures: the partitions of which they could not, or nobody knows.
    public mutating func statesChanged(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in shard.statesChanged(task, failures, &turn) }
    }

    /// The record before a task could not be written, so nobody is asked.
    mutating func statesNotWritten(
        _ task: ShareStateTask, _ error: ErrorCode, _ turn: inout Turn
    ) {
        shares.ended(task)
        switch task.purpose {
        case .assignment: break
        case .offsets(let ticket, _), .groupDeletion(let ticket):
            turn.reply(ticket, .error(error))
        }
    }

    private mutating func statesChanged(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], _ turn: inout Turn
    ) {
        shares.ended(task)
        var failures = failures
        if task.change == .delete {
            // The states of a topic that is gone go by themselves.
            failures = failures.filter { $0.value != .unknownTopicOrPartition }
        }
        guard let group = shares.groups[task.group] else {
            answer(task, failures, [], &turn)
            return
        }
        var draft = ShareDraft(group)
        let states = group.states.changed(by: task, failures)
        if states != group.states { draft.add(ShareRecords.states(group.id, states)) }
        draft.bumpIfChanged(image, &turn)
        reportRebalance(draft.group, .topicsChanged, "", &turn)
        answer(task, failures, draft.records, &turn)
        deleteFenced(task, failures, group, &turn)
    }

    /// Writes what has become of the states, and tells who waits for it.
    mutating func answer(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], _ records: [GroupRecord],
        _ turn: inout Turn
    ) {
        func finish(_ ticket: Ticket, _ reply: GroupReply) {
            if records.isEmpty {
                turn.reply(ticket, reply)
            } else {
                turn.write(records, then: .reply(ticket, reply))
            }
        }
        switch task.purpose {
        case .assignment:
            if !records.isEmpty { turn.write(records) }
        case .offsets(let ticket, let parts):
            finish(ticket, .offsets(parts.map { $0.error(failures) }))
        case .groupDeletion(let ticket):
            if let failure = failures.min(by: { PartitionKey.isOrdered($0.key, before: $1.key) }) {
                finish(ticket, .error(failure.value))
            } else if !shares.isEmpty(task.group) {
                finish(ticket, .error(.nonEmptyGroup))
            } else {
                endShare(task.group, ticket, &turn)
            }
        }
    }

    /// Where a group of the same name was before, a state may be left that is newer than this group. It is none of
    /// ours, unless it was asked for again meanwhile: the next heartbeat sets another one up.
    private mutating func deleteFenced(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], _ group: ShareGroup,
        _ turn: inout Turn
    ) {
        let fenced = task.partitions.filter { failures[$0] == .fencedStateEpoch }
            .subtracting(group.states.initialized)
        guard task.purpose == .assignment, task.change != .delete, !fenced.isEmpty,
            !shares.isUnderway(group.id)
        else { return }
        let cleanup = ShareStateTask(
            group: task.group, partitions: fenced, change: .delete, purpose: .assignment,
            number: shares.number())
        shares.began(cleanup, turn)
        turn.changeStates(cleanup)
    }

    // MARK: The end of a group

    /// An empty group ends when its states are gone.
    mutating func deleteShare(_ group: ShareGroup, _ ticket: Ticket, _ turn: inout Turn) {
        guard !shares.isUnderway(group.id) else {
            return turn.reply(ticket, .error(.coordinatorLoadInProgress))
        }
        var partitions = group.states.all
        // Somebody has begun to delete these, and did not get to the end.
        for topic in group.states.deleting {
            partitions.replace(topic, by: Array(0..<Int32(image.topic(topic)?.partitionCount ?? 0)))
        }
        guard !partitions.isEmpty else { return endShare(group.id, ticket, &turn) }
        var states = group.states
        states.beginDeleting(Set(partitions.topics))
        let task = ShareStateTask(
            group: group.id, partitions: partitions, change: .delete,
            purpose: .groupDeletion(ticket), number: shares.number())
        shares.began(task, turn)
        turn.write([.share(ShareRecords.states(group.id, states))], then: .shareStates(task))
    }

    private mutating func endShare(_ group: Identifier, _ ticket: Ticket, _ turn: inout Turn) {
        let records = shares.tombstones(of: group)
        if records.isEmpty {
            turn.reply(ticket, .error(.groupIdNotFound))
        } else {
            turn.write(records, then: .reply(ticket, .error(.none)))
        }
    }

    /// Topics are gone, and the states of their partitions with them.
    mutating func forgetStates(of topics: Set<TopicID>, _ turn: inout Turn) {
        for (id, group) in shares.groups.sorted(by: { $0.key < $1.key }) {
            var states = group.states
            states.forget(topics)
            guard states != group.states else { continue }
            turn.write([.share(ShareRecords.states(id, states))])
        }
    }
}

extension ShareStates {
    /// As they are after a task.
    fileprivate func changed(
        by task: ShareStateTask, _ failures: [PartitionKey: ErrorCode]
    ) -> ShareStates {
        var states = self
        let failed = task.partitions.filter { failures[$0] != nil }
        switch task.change {
        case .initialize:
            states.complete(task.partitions.subtracting(failed))
            states.giveUp(failed)
        case .delete:
            states.completeDeleting(Set(task.partitions.topics).subtracting(failed.topics))
        }
        return states
    }
}

extension ShareStateTask.Part {
    fileprivate func error(_ failures: [PartitionKey: ErrorCode]) -> ErrorCode {
        switch self {
        case .settled(let error): error
        case .partition(let key): failures[key] ?? .none
        case .topic(let id):
            failures.filter { $0.key.topicID == id }
                .min { $0.key.partition < $1.key.partition }?.value ?? .none
        }
    }
}
