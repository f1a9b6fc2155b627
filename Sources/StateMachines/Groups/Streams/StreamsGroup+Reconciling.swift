internal import Metadata
internal import Model

/// Reconciliation of a member's current tasks with its target assignment.
extension StreamsGroup {
    /// Returns the member after its next reconciliation step. `owned` is the set of tasks that the member reports, or
    /// nil if unchanged.
    func reconcile(_ member: StreamsMember, owned: StreamsTasks?) -> StreamsMember {
        switch member.state {
        case .stable:
            return member.epoch == reachableEpoch ? member : reconcileStep(member, owned)
        case .unrevoked:
            // The member's assignment does not change until it confirms the revocation.
            guard let owned, owned.isDisjoint(with: member.revoking) else { return member }
            var next = reconcileStep(member, owned)
            // A member that must revoke further tasks still advances by one epoch, as in Kafka.
            if next.epoch < reachableEpoch { next.epoch += 1 }
            return next
        case .unreleased:
            return reconcileStep(member, owned)
        }
    }

    /// The member epoch that reconciling members advance to. Before the first target assignment, members have epoch 1
    /// and no tasks.
    private var reachableEpoch: Int32 { max(targetEpoch, 1) }

    private func reconcileStep(_ member: StreamsMember, _ owned: StreamsTasks?) -> StreamsMember {
        let targetAssignment = target[member.id] ?? StreamsTasks()
        let retained = member.assigned.intersection(targetAssignment)
            .union(replicasAwaitingPromotion(of: member, to: targetAssignment))
        let surplus = member.assigned.subtracting(retained)
        var next = member
        // The member repeats its request with this epoch if the response is lost.
        next.previousEpoch = member.epoch
        let stillHasSurplus = owned.map { !$0.isDisjoint(with: surplus) } ?? true
        if !surplus.isEmpty, stillHasSurplus {
            next.assigned = retained
            next.revoking = surplus
            next.state = .unrevoked
            return next
        }
        let wanted = targetAssignment.subtracting(retained)
        let free = StreamsTasks(
            active: wanted.active.filter { isFree($0, asActive: true, for: member, owned) },
            standby: wanted.standby.filter { isFree($0, asActive: false, for: member, owned) },
            warmup: wanted.warmup.filter { isFree($0, asActive: false, for: member, owned) })
        next.assigned = retained.union(free)
        next.revoking = StreamsTasks()
        next.state = free == wanted ? .stable : .unreleased
        next.epoch = reachableEpoch
        next.assignmentEpochs = member.assignmentEpochs.filter { retained.active.contains($0.key) }
        for task in free.active { next.assignmentEpochs[task] = next.epoch }
        return next
    }

    /// Returns the member's standby and warm-up tasks that will become active, but are still active on another member.
    /// The member keeps these tasks until that member has revoked them, so that their state stays current.
    private func replicasAwaitingPromotion(
        of member: StreamsMember, to targetAssignment: StreamsTasks
    ) -> StreamsTasks {
        func isAwaiting(_ task: TaskID) -> Bool {
            targetAssignment.active.contains(task)
                && holders[task]?.contains { $0.isActive && $0.member != member.id } == true
        }
        return StreamsTasks(
            active: [], standby: member.assigned.standby.filter(isAwaiting),
            warmup: member.assigned.warmup.filter(isAwaiting))
    }

    /// Returns true if the task can be assigned to the member now. No other thread of its process may have the task,
    /// and an active task must not be active on another member. If the member has the task in another role, it must
    /// have revoked it.
    private func isFree(
        _ task: TaskID, asActive: Bool, for member: StreamsMember, _ owned: StreamsTasks?
    ) -> Bool {
        (holders[task] ?? []).allSatisfy { holder in
            if holder.member == member.id { return owned?.lacks(task) ?? false }
            return !(asActive && holder.isActive)
                && members[holder.member]?.processID != member.processID
        }
    }
}
