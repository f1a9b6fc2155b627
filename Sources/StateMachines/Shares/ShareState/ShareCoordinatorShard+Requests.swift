internal import InternalRecords
public import Model

/// Handling of requests from group coordinators and partition leaders. The error codes are Kafka's.
extension ShareCoordinatorShard {
    /// Handles InitializeShareGroupState. Sets the start offset and discards the previous delivery state.
    ///
    /// - Parameter startOffset: The start offset, or -1 to determine it at the first fetch. As in Kafka, any lower
    ///   offset selects the log start offset. The offset has no upper bound, so arithmetic on it can overflow.
    public func initialize(
        _ key: ShareStateKey, stateEpoch: Int32, startOffset: Offset, _ ticket: RequestTicket,
        time: Timestamp
    ) -> [ShareStateEffect] {
        let known = entries[key]?.state
        guard key.isValid, stateEpoch >= 0 else { return reject(ticket, .invalidRequest) }
        guard stateEpoch >= known?.stateEpoch ?? 0 else {
            return reject(ticket, .fencedStateEpoch)
        }
        // A retry, or a late request from a former group coordinator, may arrive after members have consumed, and must
        // not reset the state. An explicit start offset is applied: a leader uses it to rewind after log truncation.
        if known?.stateEpoch == stateEpoch, startOffset == .none {
            return [.reply(ticket, .done)]
        }
        guard known != nil || entries.count < Self.partitionsMax else {
            return reject(ticket, .coordinatorNotAvailable)
        }
        var after = StoredShareState()
        after.stateEpoch = stateEpoch
        after.startOffset = startOffset
        // No record is finished after an explicit start offset. Without a start offset, the count is unknown.
        after.deliveryCompleteCount = startOffset == .none ? -1 : 0
        after.createdAt = time
        after.snapshotAt = time
        if let known {
            // Keep the leader epoch so that earlier leaders stay fenced.
            after.leaderEpoch = known.leaderEpoch
            after.snapshotEpoch = known.snapshotEpoch &+ 1
        }
        return [
            .write(
                [snapshotOrTombstone(key, after)],
                response: PendingShareStateReply(ticket: ticket, reply: .done))
        ]
    }

    /// Handles ReadShareGroupState. A higher leader epoch is persisted, which fences the previous partition leader.
    public func read(
        _ key: ShareStateKey, leaderEpoch: LeaderEpoch, _ ticket: RequestTicket, time: Timestamp
    ) -> [ShareStateEffect] {
        guard let known = entries[key]?.state else { return reject(ticket, .invalidRequest) }
        guard leaderEpoch >= known.leaderEpoch else {
            return reject(ticket, .fencedLeaderEpoch)
        }
        guard leaderEpoch > known.leaderEpoch else { return [.reply(ticket, .state(known))] }
        let write = ShareStateWrite(leaderEpoch: leaderEpoch)
        return store(key, write, PendingShareStateReply(ticket: ticket, reply: .state(known)), time)
    }

    /// Handles WriteShareGroupState, with which a partition leader persists the group's delivery progress.
    public func write(
        _ key: ShareStateKey, _ write: ShareStateWrite, _ ticket: RequestTicket, time: Timestamp
    ) -> [ShareStateEffect] {
        guard let known = entries[key]?.state else { return reject(ticket, .invalidRequest) }
        guard write.leaderEpoch == .none || write.leaderEpoch >= known.leaderEpoch else {
            return reject(ticket, .fencedLeaderEpoch)
        }
        // A higher state epoch is also fenced, because it belongs to a group that has been deleted.
        guard write.stateEpoch == -1 || write.stateEpoch == known.stateEpoch else {
            return reject(ticket, .fencedStateEpoch)
        }
        guard write.startOffset >= .none else { return reject(ticket, .invalidRequest) }
        return store(key, write, PendingShareStateReply(ticket: ticket, reply: .done), time)
    }

    /// Handles ReadShareGroupStateSummary. It changes nothing, and returns a default state for an unknown key.
    public func summarize(_ key: ShareStateKey, _ ticket: RequestTicket) -> [ShareStateEffect] {
        guard key.isValid else { return reject(ticket, .invalidRequest) }
        return [.reply(ticket, .state(entries[key]?.state ?? StoredShareState()))]
    }

    /// Handles DeleteShareGroupState, which is sent when a group or its offsets for the partition are deleted.
    public func delete(_ key: ShareStateKey, _ ticket: RequestTicket) -> [ShareStateEffect] {
        guard key.isValid else { return reject(ticket, .invalidRequest) }
        guard entries[key] != nil else { return [.reply(ticket, .done)] }
        return [
            .write(
                [snapshotOrTombstone(key, nil)],
                response: PendingShareStateReply(ticket: ticket, reply: .done))
        ]
    }

    /// Returns the share partitions of a topic in ascending order.
    public func keys(of topic: TopicID) -> [ShareStateKey] {
        entries.keys.filter { $0.partition.topicID == topic }.sorted()
    }

    /// Discards a share partition's delivery state at and above `end`, because the log is truncated there and will
    /// receive different records at these offsets. This method also fences the partition leaders with an epoch below
    /// `leaderEpoch`, because their delivery state refers to the removed records.
    public func truncate(
        _ key: ShareStateKey, at end: Offset, leaderEpoch: LeaderEpoch, _ ticket: RequestTicket,
        time: Timestamp
    ) -> [ShareStateEffect] {
        guard let known = entries[key]?.state else { return [.reply(ticket, .done)] }
        var after = known
        after.startOffset = min(known.startOffset, end)
        after.batches.removeAll(from: end)
        if after != known {
            after.deliveryCompleteCount = Int32(clamping: after.batches.finishedCount)
        }
        after.leaderEpoch = max(known.leaderEpoch, leaderEpoch)
        guard after != known else { return [.reply(ticket, .done)] }
        return [
            .write(
                [snapshotOrTombstone(key, after.snapshot(at: time))],
                response: PendingShareStateReply(ticket: ticket, reply: .done))
        ]
    }

    private func reject(_ ticket: RequestTicket, _ error: ErrorCode) -> [ShareStateEffect] {
        [.reply(ticket, .rejected(error))]
    }

    /// Writes an update record, or a snapshot once `updatesPerSnapshot` updates have accumulated.
    private func store(
        _ key: ShareStateKey, _ write: ShareStateWrite, _ response: PendingShareStateReply,
        _ time: Timestamp
    ) -> [ShareStateEffect] {
        guard let entry = entries[key] else {
            preconditionFailure("the share partition must exist")
        }
        var after = entry.state
        after.apply(write)
        guard after.batches.list.count <= Self.batchesMax else {
            return reject(response.ticket, .invalidRequest)
        }
        guard entry.updateCount < settings.updatesPerSnapshot else {
            return [
                .write([snapshotOrTombstone(key, after.snapshot(at: time))], response: response)
            ]
        }
        // Log the effective values, so that readers of the log need no logic to detect stale writes.
        var effective = write
        effective.leaderEpoch = after.leaderEpoch
        effective.startOffset = after.startOffset
        effective.deliveryCompleteCount = after.deliveryCompleteCount
        var batches = PersisterStateBatches(write.batches)
        batches.removeAll(below: after.startOffset)
        effective.batches = batches.list
        let update = ShareStateChange(
            key: key, content: .update(effective.stored(since: after.snapshotEpoch)), after: after)
        return [.write([update], response: response)]
    }
}
