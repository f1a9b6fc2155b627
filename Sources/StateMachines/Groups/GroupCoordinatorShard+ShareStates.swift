internal import InternalRecords
public import Metadata
public import Model

/// Management of the per-partition state that share coordinators store for share groups (KIP-932). State is initialized
/// when a member subscribes, and altered or deleted by admin clients.
///
/// Each change is logged before it is sent, so that after a failover the new coordinator knows which state may exist.
extension GroupCoordinatorShard {
    /// Returns the log record and the share coordinator request that initialize the missing share state for `topics`.
    /// Returns nil if every partition is initialized or has a request in flight.
    mutating func initialize(
        topics: [Identifier], of group: ShareGroup, _ context: GroupEventContext
    ) -> (record: GroupRecord, task: ShareStateTask)? {
        let missing = group.partitionsWithoutState(of: topics, in: image)
            .subtracting(shares.partitionsInFlight(for: group.id, at: context.now))
        guard !missing.isEmpty else { return nil }
        let task = ShareStateTask(
            group: group.id, partitions: missing,
            change: .initialize(
                stateEpoch: group.epoch, startOffsets: group.states.startOffsets(of: missing)),
            purpose: .assignment, number: shares.nextTaskNumber())
        shares.taskStarted(task, context)
        var states = group.states
        states.beginInitializing(missing, image)
        return (
            .share(ShareGroupRecordFactory.statePartitionMetadataRecord(group.id, states)), task
        )
    }

    /// Handles the share coordinators' responses to a request to initialize or delete share state.
    ///
    /// - Parameter failures: The error for each partition whose change failed or has an unknown outcome.
    public mutating func shareStateChanged(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in shard.shareStateChanged(task, failures, &context) }
    }

    /// Cancels a share state request before it is sent, because the record that must precede it could not be written.
    mutating func abandonShareStateTask(
        _ task: ShareStateTask, _ error: ErrorCode, _ context: inout GroupEventContext
    ) {
        shares.taskEnded(task)
        switch task.purpose {
        case .assignment: break
        case .offsets(let ticket, _), .groupDeletion(let ticket):
            context.reply(ticket, .error(error))
        }
    }

    private mutating func shareStateChanged(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode],
        _ context: inout GroupEventContext
    ) {
        shares.taskEnded(task)
        var failures = failures
        if task.change == .delete {
            // The share state of a deleted topic is removed automatically, so this error counts as success.
            failures = failures.filter { $0.value != .unknownTopicOrPartition }
        }
        guard let group = shares.groups[task.group] else {
            completeTask(task, failures, [], &context)
            return
        }
        var draft = ShareGroupDraft(group)
        let states = group.states.applyingOutcome(by: task, failures)
        if states != group.states {
            draft.add(ShareGroupRecordFactory.statePartitionMetadataRecord(group.id, states))
        }
        completeTask(task, failures, draft.records, &context)
        deleteFenced(task, failures, group, &context)
    }

    /// Writes the outcome of a share state change and responds to the admin request that waits for it, if any.
    mutating func completeTask(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], _ records: [GroupRecord],
        _ context: inout GroupEventContext
    ) {
        func finish(_ ticket: RequestTicket, _ reply: GroupReply) {
            if records.isEmpty {
                context.reply(ticket, reply)
            } else {
                context.write(records, then: .reply(ticket, reply))
            }
        }
        switch task.purpose {
        case .assignment:
            if !records.isEmpty { context.write(records) }
        case .offsets(let ticket, let parts):
            finish(ticket, .offsets(parts.map { $0.error(failures) }))
        case .groupDeletion(let ticket):
            if let failure = failures.min(by: { PartitionKey.isOrdered($0.key, before: $1.key) }) {
                finish(ticket, .error(failure.value))
            } else if !shares.isEmpty(task.group) {
                finish(ticket, .error(.nonEmptyGroup))
            } else {
                writeShareGroupTombstones(task.group, ticket, &context)
            }
        }
    }

    /// Deletes old share state whose higher state epoch caused an initialization request to be fenced. An earlier group
    /// with the same ID may have left this state behind. The deletion is skipped if another request is in flight or the
    /// partition has been initialized since. The next heartbeat initializes the state again.
    private mutating func deleteFenced(
        _ task: ShareStateTask, _ failures: [PartitionKey: ErrorCode], _ group: ShareGroup,
        _ context: inout GroupEventContext
    ) {
        let fenced = task.partitions.filter { failures[$0] == .fencedStateEpoch }
            .subtracting(group.states.initialized)
        guard task.purpose == .assignment, task.change != .delete, !fenced.isEmpty,
            !shares.hasRequestInFlight(group.id)
        else { return }
        let cleanup = ShareStateTask(
            group: task.group, partitions: fenced, change: .delete, purpose: .assignment,
            number: shares.nextTaskNumber())
        shares.taskStarted(cleanup, context)
        context.changeShareState(cleanup)
    }

    // MARK: Group deletion

    /// Deletes an empty share group. Its share state is deleted first, then its records.
    mutating func deleteShareGroup(
        _ group: ShareGroup, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        guard !shares.hasRequestInFlight(group.id) else {
            return context.reply(ticket, .error(.coordinatorLoadInProgress))
        }
        var partitions = group.states.all
        // Include the topics of an earlier deletion that did not complete.
        for topic in group.states.deleting {
            partitions.replace(topic, by: Array(0..<Int32(image.topic(topic)?.partitionCount ?? 0)))
        }
        guard !partitions.isEmpty else {
            return writeShareGroupTombstones(group.id, ticket, &context)
        }
        var states = group.states
        states.beginDeleting(Set(partitions.topics))
        let task = ShareStateTask(
            group: group.id, partitions: partitions, change: .delete,
            purpose: .groupDeletion(ticket), number: shares.nextTaskNumber())
        shares.taskStarted(task, context)
        context.write(
            [.share(ShareGroupRecordFactory.statePartitionMetadataRecord(group.id, states))],
            then: .shareStates(task))
    }

    private mutating func writeShareGroupTombstones(
        _ group: Identifier, _ ticket: RequestTicket, _ context: inout GroupEventContext
    ) {
        let records = shares.tombstones(of: group)
        if records.isEmpty {
            context.reply(ticket, .error(.groupIdNotFound))
        } else {
            context.write(records, then: .reply(ticket, .error(.none)))
        }
    }

    // MARK: Deleted topics

    /// Returns the initialized partitions of the topics that `image` lacks, for each share group that has any. A group
    /// keeps these partitions while their topic can be undeleted.
    ///
    /// - Parameter changed: The deleted topics whose state has changed, or nil to examine all topics.
    public func sharePartitionsOfDeletedTopics(in image: MetadataImage, changed: [TopicID]?)
        -> [(group: Identifier, partitions: PartitionSet)]
    {
        let index = shares.byStateTopic
        return index.groups(using: changed ?? index.topics).compactMap { id in
            let partitions = shares.groups[id]?.states.initialized.inTopics {
                image.topic($0) == nil
            }
            return partitions.flatMap { $0.isEmpty ? nil : (group: id, partitions: $0) }
        }
    }

    /// Removes a deleted topic from the state partition metadata of one share group.
    public mutating func forget(
        _ topic: TopicID, inShare group: Identifier, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            shard.removeShareStateMetadata(of: [topic], from: [group], &context)
        }
    }

    /// Removes deleted topics from the state partition metadata of share groups.
    mutating func removeShareStateMetadata(
        of topics: Set<TopicID>, from groups: [Identifier], _ context: inout GroupEventContext
    ) {
        for id in groups {
            guard let group = shares.groups[id] else { continue }
            var states = group.states
            states.remove(topics)
            guard states != group.states else { continue }
            context.write([.share(ShareGroupRecordFactory.statePartitionMetadataRecord(id, states))]
            )
        }
    }
}

extension ShareStatePartitionMetadata {
    /// Returns the state partition metadata after applying the result of a share coordinator request.
    fileprivate func applyingOutcome(
        by task: ShareStateTask, _ failures: [PartitionKey: ErrorCode]
    ) -> ShareStatePartitionMetadata {
        var states = self
        let failed = task.partitions.filter { failures[$0] != nil }
        switch task.change {
        case .initialize:
            states.completeInitializing(task.partitions.subtracting(failed))
            states.abortInitializing(failed)
        case .delete:
            states.completeDeleting(Set(task.partitions.topics).subtracting(failed.topics))
        }
        return states
    }
}

extension ShareStateTask.RequestItem {
    func error(_ failures: [PartitionKey: ErrorCode]) -> ErrorCode {
        switch self {
        case .resolved(let error): error
        case .partition(let key): failures[key] ?? .none
        case .topic(let id):
            failures.filter { $0.key.topicID == id }
                .min { $0.key.partition < $1.key.partition }?.value ?? .none
        }
    }
}
