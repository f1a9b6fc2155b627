internal import Coordinators
internal import Groups
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore

/// The component that writes the group offsets of the mirrors' cuts to the group coordinators of one shard.
///
/// The writer takes the offsets from the shard's own metadata image, on the coordinators' event loop. No copied offset
/// can therefore arrive after the shard has learned that a topic has failed over.
final class MirroredOffsetWriter {
    /// One pass over the group offsets of one topic.
    private final class Pass {
        var pendingCount = 1
        /// False if the pass must be repeated.
        var isSuccessful = true
    }

    private let replicaManager: ReplicaManager
    private let coordinatorManager: CoordinatorManager
    private let context: ShardContext
    /// The leader epochs of the coordinators that were active in the latest pass.
    private var coordinatorEpochs: [PartitionKey: LeaderEpoch] = [:]
    /// The latest pass of each topic. A change of the topic or of the coordinators discards the pass.
    private var passes: [TopicID: Pass] = [:]
    /// The groups that had members in the latest pass of each topic.
    private(set) var groupsWithMembers: [TopicID: [Identifier]] = [:]

    init(_ replicaManager: ReplicaManager, _ coordinatorManager: CoordinatorManager) {
        (self.replicaManager, self.coordinatorManager) = (replicaManager, coordinatorManager)
        context = replicaManager.context
    }

    func topicChanged(_ id: TopicID) {
        passes[id] = nil
        if replicaManager.mirroredTopics[id] == nil { groupsWithMembers[id] = nil }
    }

    /// Returns the partitions of `__consumer_offsets` on this shard in which the offsets of all `topics` are committed.
    func finishedPartitions(for topics: [TopicID]) -> [Int32] {
        let isFinished = topics.allSatisfy { id in
            passes[id].map { $0.pendingCount == 0 && $0.isSuccessful } ?? false
        }
        return isFinished ? coordinatorEpochs.keys.map(\.partition).sorted() : []
    }

    /// Starts a pass for each topic whose offsets may differ from the committed offsets.
    func write(_ topics: [(id: TopicID, state: MirroredTopicState)]) {
        var epochs: [PartitionKey: LeaderEpoch] = [:]
        for (key, coordinator) in coordinatorManager.groupCoordinators
        where coordinator.rejection == nil {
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
        // The members of a group commit their own progress, so the writer tries again when the group is empty.
        guard isFinal || !hasMembers else { return pass.isSuccessful = false }
        var request = OffsetCommit(id, MemberIdentity(""))
        for wanted in group.partitions where state.partitions.indices.contains(Int(wanted.index)) {
            let current = coordinator.stateMachine.offset(
                of: id, topic.name, topic.id, wanted.index)
            if let current {
                let offset = current.offset.rawValue
                if offset == wanted.offset, current.metadata == wanted.metadata { continue }
                // A group that already consumes the mirror keeps its own progress, as far as the records remain. After
                // a failback, an offset within the shared records belongs to the divergent history.
                let cut = state.partitions[Int(wanted.index)]
                let isOwnProgress = offset > max(wanted.offset, cut.sharedEndOffset)
                if hasMembers, isOwnProgress, offset <= cut.endOffset { continue }
            }
            var entry = OffsetCommitEntry(
                topic: topic.name, topicID: topic.id, partition: wanted.index)
            (entry.offset, entry.metadata) = (Offset(wanted.offset), wanted.metadata)
            request.entries.append(entry)
        }
        // Commit even a request without entries. The response waits until the group's earlier writes are replicated,
        // and the pass must not finish before that.
        commit(request, with: coordinator, in: pass)
    }

    /// Moves the offsets that point into removed records back to the cut. A group of this cluster would otherwise skip
    /// the new records at these offsets.
    private func lowerOffsetsBeyondCut(
        of topic: TopicImage, _ state: MirroredTopicState, in pass: Pass
    ) {
        for coordinator in coordinatorManager.coordinatorsInOrder where coordinator.rejection == nil
        {
            for group in coordinator.stateMachine.groups(withOffsetsIn: topic.name) {
                var request = OffsetCommit(group, MemberIdentity(""))
                for (index, cut) in state.partitions.enumerated() {
                    let current = coordinator.stateMachine.offset(
                        of: group, topic.name, topic.id, Int32(index))
                    guard let current, current.offset.rawValue > cut.endOffset else { continue }
                    var entry = OffsetCommitEntry(
                        topic: topic.name, topicID: topic.id, partition: Int32(index))
                    (entry.offset, entry.metadata) = (Offset(cut.endOffset), current.metadata)
                    request.entries.append(entry)
                }
                if !request.entries.isEmpty { commit(request, with: coordinator, in: pass) }
            }
        }
    }

    private func commit(_ request: OffsetCommit, with coordinator: GroupCoordinator, in pass: Pass)
    {
        pass.pendingCount += 1
        coordinator.handle(
            request.groupID,
            { reply in
                pass.pendingCount -= 1
                if case .error = reply { pass.isSuccessful = false }
            }
        ) { stateMachine, ticket, now, time in
            stateMachine.commitMirroredOffsets(request, ticket, now: now, time: time)
        }
    }
}
