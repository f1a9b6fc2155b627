internal import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// Management of the per-partition state that share coordinators store for share groups (KIP-932). State is initialized
/// when a member subscribes, and altered or deleted by admin clients.
///
/// Each change is logged before it is sent, so that after a failover the new coordinator knows which state may exist.
extension GroupShard {
    /// Returns the record and task that initialize the missing share state for `topics`. Returns nil if every partition
    /// is initialized or has a request in flight.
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

    /// Handles the share coordinators' responses to a task.
    ///
    /// - Parameter failures: The error for each partition whose change failed or has an unknown outcome.
    public mutating func statesChanged(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in shard.statesChanged(task, failures, &turn) }
    }

    /// Abandons a task without sending it, because the record that precedes it could not be written.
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
            // The share state of a deleted topic is removed automatically, so this error counts as success.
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

    /// Writes the outcome of a task and responds to the request that is waiting for it, if any.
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

    /// Deletes leftover state that fenced an initialization. An earlier group with the same ID may have left state with
    /// a higher epoch. The deletion is skipped if another request is in flight or the partition has been initialized
    /// since. The next heartbeat initializes the state again.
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

    // MARK: Group deletion

    /// Deletes an empty share group. Its share state is deleted first, then its records.
    mutating func deleteShare(_ group: ShareGroup, _ ticket: Ticket, _ turn: inout Turn) {
        guard !shares.isUnderway(group.id) else {
            return turn.reply(ticket, .error(.coordinatorLoadInProgress))
        }
        var partitions = group.states.all
        // Include the topics of an earlier deletion that did not complete.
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

    /// Removes deleted topics from the state partition metadata of every share group.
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
    /// Returns the state partition metadata after applying the outcome of a task.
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
