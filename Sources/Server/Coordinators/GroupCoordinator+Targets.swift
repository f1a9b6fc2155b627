internal import Groups
internal import Model
internal import Ports
internal import ServerCore

/// Target assignments of large consumer groups, which are computed on a background thread.
extension GroupCoordinator {
    func scheduleTargetAssignment(_ group: Identifier) {
        // Defer to the end of the loop iteration, because the records that the assignment is based on may follow this
        // effect.
        context.loop.atEndOfIteration { [weak self] in self?.computeTargetAssignment(group) }
    }

    private func computeTargetAssignment(_ group: Identifier) {
        guard let task = takeAssignmentTask(of: group) else { return }
        let home = LoopBound(self, on: context.loop)
        let loop = context.loop
        let isQueued = log.runInBackground {
            let target = task.run()
            loop.post { home.take().applyTargetAssignment(target) }
        }
        if !isQueued { handleRejectedAssignmentTask(task) }
    }

    private func applyTargetAssignment(_ target: ComputedTargetAssignment) {
        coordinatorManager.groupMetrics.recordTargetAssignment()
        handle { stateMachine, now, time in
            stateMachine.targetComputed(target, now: now, time: time)
        }
    }
}
