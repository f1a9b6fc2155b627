public import Model

/// Computation of large target assignments off the event loop (KIP-1263), at most one at a time per group.
///
/// The group may change during the computation. The result is still applied, as the target of the epoch it was computed
/// for. Members that left get nothing, and new members wait for the next target, which is due `assignmentInterval`
/// later. Discarding outdated results would starve a group that changes constantly.
extension GroupShard {
    /// Returns the task that computes a group's target assignment. Returns nil if the target is up to date or a
    /// computation is already in flight.
    public mutating func beginTarget(of group: Identifier) -> TargetTask? {
        consumers.beginTarget(of: group, image, settings)
            ?? streams.beginTarget(of: group, image, settings.streams)
    }

    /// Cancels a task that the driver had no capacity to run. The next heartbeat of a member requests it again.
    public mutating func targetRefused(_ task: TargetTask) {
        // A group ID belongs to only one group type, so at most one of these calls has an effect.
        _ = consumers.making.end(task.group, task.number)
        _ = streams.making.end(task.group, task.number)
    }

    /// Applies a computed target assignment. It is discarded if the group was deleted or has a newer target.
    public mutating func targetMade(
        _ target: GroupTarget, now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            switch target {
            case .partitions(let target): shard.take(target, &turn)
            case .tasks(let target): shard.take(target, &turn)
            }
        }
    }

    private mutating func take(_ target: TargetShares<PartitionSet>, _ turn: inout Turn) {
        guard consumers.making.end(target.group, target.number),
            let group = consumers.groups[target.group], target.epoch > group.targetEpoch
        else { return }
        var draft = ConsumerDraft(group)
        if group.isAnyone(in: target) { draft.take(target, turn) }
        // Schedule a target for changes made during the computation. If all members it covered have left, the result
        // was skipped and the next computation starts immediately.
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        // The write may span several batches. The target epoch record comes last, and members follow the previous
        // target until it is written. A coordinator that loads a partial write computes a new target.
        write(draft.records, &turn)
    }

    private mutating func take(_ target: TargetShares<StreamsTasks>, _ turn: inout Turn) {
        guard streams.making.end(target.group, target.number),
            let group = streams.groups[target.group], target.epoch > group.targetEpoch,
            let plan = streams.plan(of: target.group, image, at: turn.now)
        else { return }
        var draft = StreamsDraft(group)
        if group.isAnyone(in: target) { draft.take(target, turn) }
        retargetIfDue(&draft, plan, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        write(draft.records, &turn)
    }
}
