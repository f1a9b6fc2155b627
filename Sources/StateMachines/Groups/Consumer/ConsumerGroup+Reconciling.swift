internal import Metadata
internal import Model

/// Reconciliation of a member's current assignment with its target. Kafka's equivalent is `CurrentAssignmentBuilder`.
extension ConsumerGroup {
    /// Returns the member after its next reconciliation step. `owned` is the set of partitions that the member reports,
    /// or nil if unchanged.
    ///
    /// Partitions of topics that the member no longer subscribes to are revoked even if an outdated target has them.
    func reconcile(
        _ member: ConsumerMember, owned: PartitionSet?, _ image: MetadataImage
    ) -> ConsumerMember {
        let isSubscribed = subscription(of: member, image)
        switch member.state {
        case .stable:
            let isReconciled =
                member.epoch == targetEpoch && member.assigned.topics.allSatisfy(isSubscribed)
            return isReconciled ? member : reconcileStep(member, owned, isSubscribed)
        case .unrevoked:
            // Until the member confirms the revocation, the only possible change is to revoke more partitions.
            guard let owned, owned.intersection(member.revoking).isEmpty else {
                var held = member
                held.assigned = member.assigned.inTopics(where: isSubscribed)
                held.revoking = member.revoking.union(member.assigned.subtracting(held.assigned))
                return held
            }
            return reconcileStep(member, owned, isSubscribed)
        case .unreleased:
            return reconcileStep(member, owned, isSubscribed)
        }
    }

    /// Returns a predicate that tests whether the member subscribes to a topic. A topic that is missing from the
    /// metadata image counts as subscribed, so only the target assignment determines whether the member keeps it.
    private func subscription(
        of member: ConsumerMember, _ image: MetadataImage
    ) -> (TopicID) -> Bool {
        let named = Set(member.topics)
        let matched = member.pattern.flatMap { patterns[$0] }?.topics ?? []
        return { id in
            guard let name = image.topic(id)?.name else { return true }
            return named.contains(name) || matched.contains(name)
        }
    }

    private func reconcileStep(
        _ member: ConsumerMember, _ owned: PartitionSet?, _ isSubscribed: (TopicID) -> Bool
    ) -> ConsumerMember {
        let targetAssignment = (target[member.id] ?? PartitionSet()).inTopics(where: isSubscribed)
        let retained = member.assigned.intersection(targetAssignment)
        let surplus = member.assigned.subtracting(targetAssignment)
        var next = member
        // The member repeats its request with this epoch if the response is lost.
        next.previousEpoch = member.epoch
        let stillHasSurplus = owned.map { !$0.intersection(surplus).isEmpty } ?? true
        if !surplus.isEmpty, stillHasSurplus {
            next.assigned = retained
            next.revoking = surplus
            next.state = .unrevoked
            return next
        }
        let wanted = targetAssignment.subtracting(retained)
        let free = wanted.filter { isFree($0, for: member) }
        next.assigned = retained.union(free)
        next.revoking = PartitionSet()
        next.state = free.count == wanted.count ? .stable : .unreleased
        next.epoch = targetEpoch
        next.assignmentEpochs = member.assignmentEpochs.filter { retained.contains($0.key) }
        for key in free.keys { next.assignmentEpochs[key] = next.epoch }
        return next
    }

    /// Returns false if another member still owns the partition.
    private func isFree(_ key: PartitionKey, for member: ConsumerMember) -> Bool {
        owner(of: key).map { $0 == member.id } ?? true
    }

    /// Returns true if the member's target assignment includes a partition that has not been revoked yet.
    func isWaiting(_ member: ConsumerMember, _ image: MetadataImage) -> Bool {
        let targetAssignment = (target[member.id] ?? PartitionSet())
            .inTopics(where: subscription(of: member, image))
        let missing = targetAssignment.subtracting(member.assigned)
        return missing.keys.contains { !isFree($0, for: member) }
    }
}
