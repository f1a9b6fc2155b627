public import Coordination
internal import InternalRecords
internal import Metadata
public import Model

/// The requested start offset of a share group in one partition.
public struct ShareOffset: Equatable, Sendable {
    public let partition: TopicPartition
    public let offset: Offset

    public init(_ partition: TopicPartition, _ offset: Offset) {
        self.partition = partition
        self.offset = offset
    }
}

/// Admin requests that read and change the start offsets of share groups.
extension GroupShard {
    /// Returns the partitions whose share state is initialized, or nil if no share group has this ID.
    public func initializedPartitions(of group: Identifier) -> PartitionSet? {
        shares.groups[group]?.states.initialized
    }

    /// Handles AlterShareGroupOffsets. Sets the start offsets of an empty group, creating the group if necessary.
    public mutating func alter(
        _ id: Identifier, to offsets: [ShareOffset], _ ticket: Ticket, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            guard let group = shard.emptyShare(id, mayBegin: true, ticket, &turn) else { return }
            var parts: [ShareStateTask.Part] = []
            var starts: [PartitionKey: Offset] = [:]
            for wanted in offsets {
                let (name, number) = (wanted.partition.topic, wanted.partition.partition)
                guard let topic = shard.image.topic(named: name), topic.partition(number) != nil
                else {
                    parts.append(.settled(.unknownTopicOrPartition))
                    continue
                }
                let key = PartitionKey(topic.id, number)
                parts.append(.partition(key))
                starts[key] = wanted.offset
            }
            let partitions = PartitionSet(starts.keys.map { ($0.topicID, [$0.partition]) })
            // Bump the epoch to fence state that partition leaders are still writing for former members.
            var draft = ShareDraft(group)
            if !partitions.isEmpty { draft.bump(shard.image, &turn) }
            let epoch = draft.group.epoch
            shard.change(
                draft, partitions, .initialize(stateEpoch: epoch, startOffsets: starts),
                .offsets(ticket, parts), &turn
            ) { $0.begin(partitions, $1) }
        }
    }

    /// Handles DeleteShareGroupOffsets. Deletes an empty group's share state for the topics. The response has one error
    /// code per topic, in request order.
    public mutating func deleteOffsets(
        ofShare id: Identifier, _ topics: [Identifier], _ ticket: Ticket, now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            guard let group = shard.emptyShare(id, mayBegin: false, ticket, &turn) else { return }
            var parts: [ShareStateTask.Part] = []
            var partitions = PartitionSet()
            for name in topics {
                let topic = shard.image.topic(named: name)
                let known = topic.map { group.partitionsWithState(of: $0) } ?? []
                guard let topic, !known.isEmpty else {
                    parts.append(.settled(.unknownTopicOrPartition))
                    continue
                }
                parts.append(.topic(topic.id))
                partitions.replace(topic.id, by: known)
            }
            let gone = Set(partitions.topics)
            shard.change(
                ShareDraft(group), partitions, .delete, .offsets(ticket, parts), &turn
            ) { states, _ in states.beginDeleting(gone) }
        }
    }

    /// Returns the group if its offsets may be changed; otherwise sends an error response and returns nil. While a
    /// share coordinator request for the group is in flight, the error is the retriable COORDINATOR_LOAD_IN_PROGRESS.
    private func emptyShare(
        _ id: Identifier, mayBegin: Bool, _ ticket: Ticket, _ turn: inout Turn
    ) -> ShareGroup? {
        guard !id.isEmpty else {
            turn.reply(ticket, .error(.invalidGroupId))
            return nil
        }
        do throws(ConsumerFault) {
            let group = try shareGroup(id, beginningAt: mayBegin ? turn.time : nil)
            guard group.members.isEmpty else {
                turn.reply(ticket, .error(.nonEmptyGroup))
                return nil
            }
            guard shares.isUnderway(id) else { return group }
            turn.reply(ticket, .error(.coordinatorLoadInProgress))
        } catch {
            turn.reply(ticket, .error(error.code, error.message))
        }
        return nil
    }

    /// Logs the intended change, then sends it to the share coordinators. Responds immediately if `partitions` is
    /// empty.
    private mutating func change(
        _ draft: ShareDraft, _ partitions: PartitionSet, _ change: ShareStateTask.Change,
        _ purpose: ShareStateTask.Purpose, _ turn: inout Turn,
        noting note: (inout ShareStates, MetadataImage) -> Void
    ) {
        let task = ShareStateTask(
            group: draft.group.id, partitions: partitions, change: change, purpose: purpose,
            number: shares.number())
        guard !partitions.isEmpty else {
            answer(task, [:], [], &turn)
            return
        }
        shares.began(task, turn)
        var states = draft.group.states
        note(&states, image)
        let record = ShareRecords.states(draft.group.id, states)
        turn.write(draft.records + [.share(record)], then: .shareStates(task))
    }
}

extension ShareGroup {
    /// Returns the topic's partitions that may have share state. While a deletion is incomplete, that is all of them.
    fileprivate func partitionsWithState(of topic: TopicImage) -> [Int32] {
        if let known = states.initialized.byTopic[topic.id] { return known }
        return states.deleting.contains(topic.id) ? Array(0..<Int32(topic.partitionCount)) : []
    }
}
