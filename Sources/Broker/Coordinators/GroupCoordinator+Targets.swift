internal import Groups
internal import Model
internal import Ports

/// Target assignments of large consumer groups, which are computed on a background thread.
extension GroupCoordinator {
    func scheduleTargetAssignment(_ group: Identifier) {
        // Defer to the end of the loop iteration, because the records that the assignment is based on may follow this
        // effect.
        shard.loop.atEndOfTurn { [weak self] in self?.computeTargetAssignment(group) }
    }

    private func computeTargetAssignment(_ group: Identifier) {
        guard let task = takeAssignmentTask(of: group) else { return }
        let home = LoopBound(self, on: shard.loop)
        let loop = shard.loop
        let isQueued = log.runInBackground {
            let target = task.run()
            loop.post { home.take().applyTargetAssignment(target) }
        }
        if !isQueued { handleRejectedAssignmentTask(task) }
    }

    private func applyTargetAssignment(_ target: ComputedTargetAssignment) {
        shard.groupMetrics.recordTargetAssignment()
        handle { stateMachine, now, time in
            stateMachine.targetComputed(target, now: now, time: time)
        }
    }
}
