internal import Metadata
internal import Model

/// The monitoring of the warm-up tasks of streams groups (KIP-1071, decision 0240).
///
/// Warm-up tasks are part of the stored target assignment, and every heartbeat of their member checks them. A new
/// coordinator therefore needs no other state to finish the moves that its predecessor began.
extension GroupCoordinatorShard {
    /// Returns true if the group needs a new target assignment, because one of the member's warm-up tasks no longer has
    /// to wait: the task has caught up, the member does not report offsets, or warm-up tasks have been disabled.
    func hasFinishedWarmup(
        _ member: StreamsMember, in group: StreamsGroup, _ config: StreamsAssignmentConfig
    ) -> Bool {
        guard group.epoch == group.targetEpoch, let warmups = group.target[member.id]?.warmup,
            !warmups.isEmpty
        else { return false }
        let progress = streams.progress[group.id]?[member.id] ?? StreamsTaskProgress()
        guard config.warmups > 0, progress.reportsOffsets else { return true }
        return !progress.caughtUpTasks(among: member.assigned, acceptableLag: config.acceptableLag)
            .isDisjoint(with: warmups)
    }

    /// Reports the member's warm-up tasks that have not caught up for a long time.
    mutating func reportSlowWarmups(
        of member: StreamsMember, in group: Identifier, _ context: inout GroupEventContext
    ) {
        let overdue = streams.takeOverdueWarmups(of: member, in: group, now: context.now)
        guard !overdue.isEmpty else { return }
        let lags = streams.progress[group]?[member.id]?.lags ?? [:]
        for task in overdue {
            context.report(group, SlowWarmup(member: member.id, task: task, lag: lags[task]))
        }
    }
}
