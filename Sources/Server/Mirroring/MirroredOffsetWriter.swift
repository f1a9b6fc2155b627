internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore

/// Commits mirrored consumer group offsets to the group coordinators of one shard. A shard is the part of a broker that
/// runs on one event loop. When a mirror removes records, this writer also makes the shard's share coordinators discard
/// the delivery state of these records.
///
/// Once a topic has failed over, the writer must commit no more mirrored offsets for that topic. To guarantee this, the
/// writer runs on the coordinators' event loop and reads the offsets from the coordinators' metadata image. The writer
/// thus sees the failover at the same moment as the coordinators.
final class MirroredOffsetWriter {
    /// The state of one attempt to write all copied group offsets of one topic to this shard's coordinators.
    private final class Pass {
        var pendingCount = 1
        /// False if a write has failed or was postponed, so that the topic's offsets must be written again.
        var isSuccessful = true
    }

    private let replicaManager: ReplicaManager
    private let coordinatorManager: CoordinatorManager
    private let context: ShardContext
    /// The leader epochs of this shard's active group coordinators and share coordinators, as of the latest call of
    /// `write(_:service:)`.
    private var coordinatorEpochs: [PartitionKey: LeaderEpoch] = [:]
    /// For each mirrored topic, the latest attempt to commit the source cluster's consumer group offsets in this
    /// cluster. The attempt is forgotten when the topic's mirror state changes, or when the leadership of a group
    /// coordinator or share coordinator on this shard changes. The writer then commits the offsets again.
    private var passes: [TopicID: Pass] = [:]
    /// For each topic, the consumer groups that were active (had members) in this cluster when this writer last tried
    /// to commit the group offsets from the source cluster.
    private(set) var groupsWithMembers: [TopicID: [Identifier]] = [:]

    init(_ replicaManager: ReplicaManager, _ coordinatorManager: CoordinatorManager) {
        (self.replicaManager, self.coordinatorManager) = (replicaManager, coordinatorManager)
        context = replicaManager.context
    }

    func topicChanged(_ id: TopicID) {
        passes[id] = nil
        if replicaManager.mirroredTopics[id] == nil { groupsWithMembers[id] = nil }
    }

    /// Returns the partitions of `internalTopic` whose coordinators run on this shard, once these coordinators have
    /// stored the mirrored group offsets of all `topics`. Until then, returns an empty list.
    ///
    /// - Parameter internalTopic: `__consumer_offsets` or `__share_group_state`.
    func finishedPartitions(of internalTopic: Identifier, for topics: [TopicID]) -> [Int32] {
        let isFinished = topics.allSatisfy { id in
            passes[id].map { $0.pendingCount == 0 && $0.isSuccessful } ?? false
        }
        guard isFinished, let id = context.image.topicID(named: internalTopic) else { return [] }
        return coordinatorEpochs.keys.filter { $0.topicID == id }.map(\.partition).sorted()
    }

    /// Returns the groups that have committed offsets for `topic`. The result covers only the group coordinators of
    /// this shard.
    func groups(withOffsetsIn topic: Identifier) -> [Identifier] {
        coordinatorManager.coordinatorsInOrder.filter { $0.rejection == nil }
            .flatMap { $0.stateMachine.groups(withOffsetsIn: topic) }
    }

    /// Starts to commit the group offsets that the mirrors have copied from their source clusters. Skips a topic if its
    /// copied offsets have already been committed in this cluster.
    func write(
        _ topics: [(id: TopicID, state: MirroredTopicState)], service: (any ClusterMirrorService)?
    ) {
        var epochs: [PartitionKey: LeaderEpoch] = [:]
        for (key, coordinator) in coordinatorManager.groupCoordinators
        where coordinator.rejection == nil {
            epochs[key] = replicaManager.partitions[key]?.leader?.leaderEpoch
        }
        for key in coordinatorManager.activeShareStatePartitions {
            epochs[key] = replicaManager.partitions[key]?.leader?.leaderEpoch
        }
        if epochs != coordinatorEpochs { (coordinatorEpochs, passes) = (epochs, [:]) }
        for (id, state) in topics {
            if let pass = passes[id], pass.pendingCount > 0 || pass.isSuccessful { continue }
            guard let topic = context.image.topic(id) else { continue }
            let pass = Pass()
            (passes[id], groupsWithMembers[id]) = (pass, nil)
            let groups = epochs.isEmpty ? [] : context.image.mirroredGroupOffsets(of: id).groups
            for group in groups { write(group, of: topic, state, in: pass) }
            if state.phase == .stopping || state.phase == .logTruncation {
                lowerOffsetsBeyondCut(of: topic, state, in: pass)
                truncateShareState(of: id, state, in: pass)
            }
            if state.phase == .stopping, state.hasCut, state.failbackTimeMs >= 0 {
                rewindDivergentOffsets(of: topic, state, except: groups, in: pass) { group in
                    service?.copiesOffsets(of: group, inMirror: state.mirrorName) == true
                }
            }
            pass.pendingCount -= 1
        }
    }

    private func write(
        _ group: MirroredGroupOffsets.Group, of topic: TopicImage, _ state: MirroredTopicState,
        in pass: Pass
    ) {
        let id = group.groupID
        guard let key = context.image.coordinatorPartition(of: id, in: InternalTopics.offsets),
            coordinatorEpochs[key] != nil,
            let coordinator = coordinatorManager.groupCoordinators[key]
        else { return }
        let isFinal = state.phase == .stopping
        let hasMembers = coordinator.stateMachine.rejectsOffsetsOfNonMembers(id)
        if hasMembers { groupsWithMembers[topic.id, default: []].append(id) }
        // If the consumer group has members in this cluster, do not overwrite its offsets with the source cluster's
        // offsets, and try again once the group is empty. Ignore the members only while the topic is failing over to
        // this cluster (`isFinal`).
        guard isFinal || !hasMembers else { return pass.isSuccessful = false }
        var request = OffsetCommit(id, MemberIdentity(""))
        for wanted in group.partitions where state.partitions.indices.contains(Int(wanted.index)) {
            let current = coordinator.stateMachine.offset(
                of: id, topic.name, topic.id, wanted.index)
            if let current {
                let offset = current.offset.rawValue
                if offset == wanted.offset, current.metadata == wanted.metadata { continue }
                // Keep the group's current offset if the group has members and has made its own progress in this
                // cluster. That is the case if the current offset meets all of these conditions:
                // - It is above the offset that was copied from the source cluster.
                // - It is at or below the offset at which the failover truncates the log.
                // - It is above `sharedEndOffset`, the offset at which the two clusters' logs diverged.
                //
                // The last condition excludes commits from before a failback. A failback removes the records that only
                // this cluster had. With such a commit, the application could skip input whose output was removed.
                let cut = state.partitions[Int(wanted.index)]
                let isOwnProgress = offset > max(wanted.offset, cut.sharedEndOffset)
                if hasMembers, isOwnProgress, offset <= cut.endOffset { continue }
            }
            var entry = OffsetCommitEntry(
                topic: topic.name, topicID: topic.id, partition: wanted.index)
            (entry.offset, entry.metadata) = (Offset(wanted.offset), wanted.metadata)
            request.entries.append(entry)
        }
        // Submit the request even if it is empty because the coordinator already has all the offsets. These offsets may
        // not be replicated yet, and the mirror must wait until they are. The coordinator responds to an empty request
        // only after the group's earlier writes are replicated.
        commit(request, with: coordinator, in: pass)
    }

    /// Lowers each committed group offset that lies beyond the end of a truncated log to that log's new end offset.
    /// After the mirror truncates a log, new records reuse the removed offsets. A consumer group that kept its higher
    /// committed offset would skip these records.
    private func lowerOffsetsBeyondCut(
        of topic: TopicImage, _ state: MirroredTopicState, in pass: Pass
    ) {
        // Choose the commit time to store with the lowered offsets. Normally this is the current time (nil).
        //
        // During a failback (when the topic is mirrored back to this cluster), use the failback's start time instead.
        // `rewindDivergentOffsets` may have to lower the same offsets again later in the failback, and that method
        // changes only offsets whose commit time is at or before the failback's start time.
        let isDivergent = state.phase == .logTruncation && state.failbackTimeMs >= 0
        let time = isDivergent ? Timestamp(state.failbackTimeMs) : nil
        moveOffsets(of: topic, state, time: time, in: pass) { _, index, current in
            let end = state.partitions[Int(index)].endOffset
            return current.offset.rawValue > end ? end : nil
        }
    }

    /// Moves the share groups back to the offsets at which the mirror has truncated the logs. New records reuse the
    /// truncated offsets, so the groups would otherwise not receive these records.
    private func truncateShareState(of id: TopicID, _ state: MirroredTopicState, in pass: Pass) {
        pass.pendingCount += 1
        let ends = state.partitions.map { Offset($0.endOffset) }
        coordinatorManager.truncateShareState(of: id, at: ends) { isCommitted in
            pass.pendingCount -= 1
            if !isCommitted { pass.isSuccessful = false }
        }
    }

    /// After a failback, rewinds the consumer groups that began to consume a partition between the failover and the
    /// failback. The failback has removed the output that their applications wrote in that period. These groups must
    /// process their input again, so they restart at the log start offset.
    ///
    /// This method recognizes such a group by two conditions: the group's offset in this cluster was committed before
    /// the failback, and the source cluster has no offset for the same group and partition.
    private func rewindDivergentOffsets(
        of topic: TopicImage, _ state: MirroredTopicState,
        except groups: [MirroredGroupOffsets.Group], in pass: Pass, isCopied: (Identifier) -> Bool
    ) {
        let copied = Dictionary(groups.map { ($0.groupID, Set($0.partitions.map(\.index))) }) { $1 }
        moveOffsets(of: topic, state, time: nil, in: pass) { group, index, current in
            guard current.commitTime.rawValue <= state.failbackTimeMs,
                copied[group]?.contains(index) != true, isCopied(group)
            else { return nil }
            return state.partitions[Int(index)].logStartOffset
        }
    }

    /// Changes the offsets that consumer groups have committed for `topic`.
    ///
    /// - Parameter time: The commit time of the new offsets, or nil for the current time.
    /// - Parameter target: Receives each committed offset. Returns the new offset to commit, or nil to keep the
    ///   committed offset.
    private func moveOffsets(
        of topic: TopicImage, _ state: MirroredTopicState, time: Timestamp?, in pass: Pass,
        target: (_ group: Identifier, _ partition: Int32, CommittedOffset) -> Int64?
    ) {
        for coordinator in coordinatorManager.coordinatorsInOrder where coordinator.rejection == nil
        {
            for group in coordinator.stateMachine.groups(withOffsetsIn: topic.name) {
                var request = OffsetCommit(group, MemberIdentity(""))
                for index in 0..<Int32(state.partitions.count) {
                    let current = coordinator.stateMachine.offset(
                        of: group, topic.name, topic.id, index)
                    guard let current, let offset = target(group, index, current) else { continue }
                    var entry = OffsetCommitEntry(
                        topic: topic.name, topicID: topic.id, partition: index)
                    (entry.offset, entry.metadata) = (Offset(offset), current.metadata)
                    request.entries.append(entry)
                }
                guard !request.entries.isEmpty else { continue }
                commit(request, with: coordinator, time: time, in: pass)
            }
        }
    }

    private func commit(
        _ request: OffsetCommit, with coordinator: GroupCoordinator,
        time commitTime: Timestamp? = nil, in pass: Pass
    ) {
        pass.pendingCount += 1
        coordinator.handle(
            request.groupID,
            { reply in
                pass.pendingCount -= 1
                if case .error = reply { pass.isSuccessful = false }
            }
        ) { stateMachine, ticket, now, time in
            stateMachine.commitMirroredOffsets(request, ticket, now: now, time: commitTime ?? time)
        }
    }
}
