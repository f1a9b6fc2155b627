public import Model

/// Targets of large groups are made away from the loop (KIP-1263), one at a time for each group.
///
/// The group may change meanwhile. A target belongs to the epoch it was made for, so it is taken all the same: who
/// has left gets nothing, who has come since waits for the next one, which is due `assignmentInterval` later. If
/// targets that were overtaken were thrown away, a group that never rests would never get one.
extension GroupShard {
    /// The household comes to make the target of a group: what it takes; nil if there is nothing to do, or if
    /// one is being made.
    public mutating func beginTarget(of group: Identifier) -> TargetTask? {
        consumers.beginTarget(of: group, image, settings)
            ?? streams.beginTarget(of: group, image, settings.streams)
    }

    /// There is no room for the work. The next heartbeat of a member asks again.
    public mutating func targetRefused(_ task: TargetTask) {
        // The name is of one kind of group only.
        _ = consumers.making.end(task.group, task.number)
        _ = streams.making.end(task.group, task.number)
    }

    /// A target is made. It is dropped if its group has ended since, or got a newer one.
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
        // What has changed meanwhile has its turn; at once if nobody is left of those it was made for.
        draft.retargetIfDue(image, &turn)
        guard !draft.records.isEmpty else { return }
        finishIfStable(draft.group, "", &turn)
        // In several batches if need be: the record of the epoch is the last, and until it is there the members go by
        // the target before; a coordinator that finds half of it makes another.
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
