internal import Groups
internal import Model
internal import Ports
internal import ServerCore

/// Target assignments of large consumer groups, which are computed on a background thread.
extension GroupCoordinator {
    func makeTarget(_ group: Identifier) {
        // Defer to the end of the loop iteration, because the records that the assignment is based on may follow this
        // effect.
        context.loop.atEndOfTurn { [weak self] in self?.beginTarget(group) }
    }

    private func beginTarget(_ group: Identifier) {
        guard let task = takeTarget(of: group) else { return }
        let home = LoopBound(self, on: context.loop)
        let loop = context.loop
        let isTaken = log.inBackground {
            let target = task.run()
            loop.post { home.take().targetMade(target) }
        }
        if !isTaken { targetRefused(task) }
    }

    private func targetMade(_ target: GroupTarget) {
        coordinatorManager.groupMetrics.madeTarget()
        handle { mind, now, time in mind.targetMade(target, now: now, time: time) }
    }
}
