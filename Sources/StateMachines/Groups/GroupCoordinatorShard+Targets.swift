internal import Metadata
public import Model

/// Computation of large target assignments off the event loop (KIP-1263), at most one at a time per group.
///
/// The group may change during the computation. The result is still applied, as the target of the epoch it was computed
/// for. Members that left get nothing, and new members wait for the next target, which is due `assignmentInterval`
/// later. Discarding outdated results would starve a group that changes constantly.
extension GroupCoordinatorShard {
    /// Returns the task that computes a group's target assignment. Returns nil if the target is up to date or a
    /// computation is already in flight.
    public mutating func beginTargetTask(of id: Identifier) -> TargetAssignmentTask? {
        if let group = consumers.groups[id], group.epoch > group.targetEpoch,
            let number = consumers.inFlightTargets.begin(id)
        {
            return TargetAssignmentTask(group, image, settings, number: number)
        }
        guard let group = streams.groups[id], group.epoch > group.targetEpoch,
            let topology = group.topology, let number = streams.inFlightTargets.begin(id)
        else { return nil }
        let plan = streams.cachedTopology(of: id) ?? ConfiguredTopology(topology, image)
        let assignmentConfig = StreamsAssignmentConfig(of: id, image, settings.streams)
        return TargetAssignmentTask(
            group, plan, assignmentConfig, progress: streams.progress[id] ?? [:], number: number)
    }

    /// Cancels a background target assignment computation that could not start for lack of capacity. The next heartbeat
    /// of a member requests it again.
    public mutating func cancelTargetTask(_ task: TargetAssignmentTask) {
        // A group ID belongs to only one group type, so at most one of these calls has an effect.
        _ = consumers.inFlightTargets.end(task.group, task.number)
        _ = streams.inFlightTargets.end(task.group, task.number)
    }

    /// Applies a computed target assignment. It is discarded if the group was deleted or has a newer target.
    public mutating func targetComputed(
        _ target: ComputedTargetAssignment, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            switch target {
            case .partitions(let target): shard.applyTarget(target, &context)
            case .tasks(let target): shard.applyTarget(target, &context)
            }
        }
    }

    private mutating func applyTarget(
        _ target: TargetAssignment<PartitionSet>, _ context: inout GroupEventContext
    ) {
        guard consumers.inFlightTargets.end(target.group, target.number),
            let group = consumers.groups[target.group], target.epoch > group.targetEpoch
        else { return }
        var draft = ConsumerGroupDraft(group)
        if group.hasAnyMember(in: target) { draft.applyTarget(target, context) }
        // Schedule a target for changes made during the computation. If all members it covered have left, the result
        // was skipped and the next computation starts immediately.
        draft.updateTargetAssignmentIfDue(image, &context)
        guard !draft.records.isEmpty else { return }
        finishRebalanceIfStable(draft.group, "", &context)
        // The write may span several batches. The target epoch record comes last, and members follow the previous
        // target until it is written. A coordinator that loads a partial write computes a new target.
        write(draft.records, &context)
    }

    private mutating func applyTarget(
        _ target: TargetAssignment<StreamsTasks>, _ context: inout GroupEventContext
    ) {
        guard streams.inFlightTargets.end(target.group, target.number),
            let group = streams.groups[target.group], target.epoch > group.targetEpoch,
            let plan = streams.configuredTopology(of: target.group, image, at: context.now)
        else { return }
        var draft = StreamsGroupDraft(group)
        if group.hasAnyMember(in: target) { draft.applyTarget(target, context) }
        updateTargetAssignmentIfDue(&draft, plan, &context)
        guard !draft.records.isEmpty else { return }
        finishRebalanceIfStable(draft.group, "", &context)
        write(draft.records, &context)
    }
}
